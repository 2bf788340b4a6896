//! Does nothing. Without a build script, cargo would not apply the features of the build dependencies.

fn main() {}
