//! Real servers and real clients as processes. `README.md` says what each module does.

mod browser;
mod chaos;
mod chores;
mod cluster_script;
mod commands;
mod domains;
mod encryption;
mod failover;
mod faults;
mod federated_cluster;
mod federation;
mod history;
mod install;
mod load_balancer;
mod mongodb;
mod nodes;
mod pictures;
mod proxies;
mod rfc_6121;
mod rooms;
mod rotation;
mod seed;
mod sensors;
mod standby;
mod turn;
