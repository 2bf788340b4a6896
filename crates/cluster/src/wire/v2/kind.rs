//! The kinds of version 1. Their two highest bits are the class.

use crate::wire::FrameClass;

// Frames of the link itself.
pub(super) const HELLO: u8 = 0x01;
pub(super) const REFUSED: u8 = 0x02;
pub(super) const STATUS: u8 = 0x03;

// Responses, which are always accepted.
pub(super) const CONFIRM: u8 = 0x41;
pub(super) const REPLY: u8 = 0x42;
pub(super) const RETURNED: u8 = 0x43;
pub(super) const TABLE: u8 = 0x44;
pub(super) const MEMBERSHIP: u8 = 0x45;
pub(super) const RESPONSE: u8 = 0x46;

// Events, which need room and credit.
pub(super) const SESSION_EVENT: u8 = 0x81;
pub(super) const FORWARD: u8 = 0x82;
pub(super) const RELAY: u8 = 0x83;
pub(super) const COMMAND: u8 = 0x84;
pub(super) const SESSION: u8 = 0x85;
pub(super) const RELAYS: u8 = 0x86;
pub(super) const OUTBOUNDS: u8 = 0x87;
pub(super) const REQUEST: u8 = 0x88;

// Frames that must stay behind events, without room or credit.
pub(super) const SESSION_DETACH: u8 = 0xc1;
pub(super) const SESSION_END: u8 = 0xc2;
pub(super) const HANDED_OVER: u8 = 0xc3;
pub(super) const MOVE_BARRIER: u8 = 0xc4;
pub(super) const MOVE_BARRIER_ACK: u8 = 0xc5;

const _: () = assert!(matches!(FrameClass::from_kind(STATUS), FrameClass::Control));
const _: () = assert!(matches!(FrameClass::from_kind(RESPONSE), FrameClass::Response));
const _: () = assert!(matches!(FrameClass::from_kind(REQUEST), FrameClass::Event));
const _: () = assert!(matches!(FrameClass::from_kind(HANDED_OVER), FrameClass::Ordered));
const _: () = assert!(matches!(FrameClass::from_kind(MOVE_BARRIER), FrameClass::Ordered));
