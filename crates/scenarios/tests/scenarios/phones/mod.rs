//! Stories of a person with a phone. Models of the apps play them. Each step asserts what the person sees and hears.

mod apps;
mod other_server;
mod phone;
mod prosody;
mod story;
mod world;
