//! The functions that a script can call. `docs/script-reference.md` describes each.

use std::net::IpAddr;
use std::rc::Rc;

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use ipnet::IpNet;
use mlua::{
    BorrowedBytes, BorrowedStr, Error, FromLuaMulti, IntoLuaMulti, Lua, Result, Table, Value, Variadic,
};
use serde_json::{Value as Json, json};
use sha2::{Digest, Sha256};
use stentor_entity_core::scripts::{ScriptAction, WebRequest};
use stentor_xmpp::Jid;

use crate::engine::{RunningCall, truncate_text};
use crate::json::{decode, from_luau, to_luau};
use crate::limits::NAME_BYTES_MAX;
use crate::regex::RegexTable;

/// The standard functions that would load code, keep something beyond a call, or give another result in each run.
const REMOVED_GLOBALS: [&str; 7] =
    ["collectgarbage", "gcinfo", "getfenv", "loadstring", "print", "require", "setfenv"];

const PRELUDE: &str = include_str!("prelude.luau");
/// The name of the prelude in errors and stack traces.
pub(crate) const PRELUDE_NAME: &str = "prelude";

/// Adds functions to a table. Each gets the running call.
struct FunctionRegistrar<'a>(&'a Lua, &'a Rc<RunningCall>, Table);

impl FunctionRegistrar<'_> {
    fn register<A: FromLuaMulti, R: IntoLuaMulti>(
        &self,
        name: &str,
        function: impl Fn(&Lua, &Rc<RunningCall>, A) -> Result<R> + 'static,
    ) -> Result<()> {
        let running = Rc::clone(self.1);
        self.2.set(name, self.0.create_function(move |lua, arguments| function(lua, &running, arguments))?)
    }
}

impl RunningCall {
    /// Converts a value that the call stores or sends.
    fn json(&self, value: &Value) -> Result<Json> {
        let (json, size) = from_luau(value)?;
        self.budget.charge_step(size.bytes)?;
        self.budget.charge_effect(size.memory)?;
        Ok(json)
    }
}

/// Checks an argument that is an address or a name, before it is copied into an effect or an error.
fn short_text(text: &str) -> Result<&str> {
    if text.len() > NAME_BYTES_MAX {
        return Err(Error::runtime(format!("an address or a name can have at most {NAME_BYTES_MAX} bytes")));
    }
    Ok(text)
}

fn address(text: &str) -> Result<Jid> {
    Jid::parse(short_text(text)?)
        .map_err(|why| Error::runtime(truncate_text(format!("{text:?} is not a valid address: {why}"))))
}

pub(crate) fn install(lua: &Lua, running: &Rc<RunningCall>) -> Result<()> {
    for name in REMOVED_GLOBALS {
        lua.globals().set(name, Value::Nil)?;
    }
    lua.load(PRELUDE).set_name(format!("={PRELUDE_NAME}")).exec()?;
    let global = FunctionRegistrar(lua, running, lua.globals());
    install_call_functions(&global)?;
    install_pure_functions(&global)?;
    let json = FunctionRegistrar(lua, running, lua.create_table()?);
    json.register("encode", |_, running, value: Value| {
        let (json, size) = from_luau(&value)?;
        running.budget.charge_step(size.bytes)?;
        Ok(json.to_string())
    })?;
    json.register("decode", |lua, running, text: BorrowedStr| {
        running.budget.charge_step(text.len())?;
        decode(lua, &text)
    })?;
    lua.globals().set("json", json.2)
}

fn install_call_functions(global: &FunctionRegistrar<'_>) -> Result<()> {
    global.register("now", |_, running, ()| running.with(|call| Ok(call.now as f64 / 1_000.0)))?;
    global.register("get", |lua, running, name: BorrowedStr| {
        running.with(|call| Ok(to_luau(lua, call.get(&name), false)))?
    })?;
    global.register("set", |_, running, (name, value, seconds): (BorrowedStr, Value, Option<f64>)| {
        let value = running.json(&value)?;
        running.with(|call| call.set(&name, value, seconds))
    })?;
    global.register("count", |_, running, (name, seconds): (BorrowedStr, Option<f64>)| {
        running.with(|call| call.increment(&name, seconds))
    })?;
    global.register("host_count", |lua, running, (name, seconds): (BorrowedStr, Option<f64>)| {
        to_luau(lua, &running.with(|call| call.increment_at_host(&name, seconds))?, false)
    })?;
    global.register("timer", |_, running, (name, seconds, data): (BorrowedStr, Option<f64>, Value)| {
        let data = running.json(&data)?;
        running.with(|call| call.set_timer(&name, seconds, data))
    })?;
    global.register("send", |_, running, (to, text): (BorrowedStr, Value)| match running.json(&text)? {
        Json::String(text) if !text.is_empty() => {
            let to = short_text(&to)?.to_owned();
            running.with(|call| call.add_action(ScriptAction::Send { to, text }))
        }
        _ => Err(Error::runtime("send needs an address and a text")),
    })?;
    global.register("call", |_, running, (operation, input): (BorrowedStr, Value)| {
        let operation = short_text(&operation)?.to_owned();
        let input = if input.is_nil() { json!({}) } else { running.json(&input)? };
        running.with(|call| call.add_action(ScriptAction::Call { operation, input }))
    })?;
    global.register("ask", |lua, running, (service, body): (BorrowedStr, Value)| {
        let service = short_text(&service)?.to_owned();
        let body = running.json(&body)?;
        to_luau(lua, &running.with(|call| call.call_service(WebRequest { service, body }))?, false)
    })?;
    global.register("log", |_, running, parts: Variadic<Value>| {
        let parts: Vec<_> =
            parts.iter().take(16).map(|part| part.to_string().map(truncate_text)).collect::<Result<_>>()?;
        running.with(|call| call.log(truncate_text(parts.join(" "))))
    })?;
    global
        .register("tally", |_, running, name: BorrowedStr| running.with(|call| call.increment_metric(&name)))
}

fn install_pure_functions(global: &FunctionRegistrar<'_>) -> Result<()> {
    global.register("refuse", |lua, _, (text, condition): (Option<String>, Option<String>)| {
        let text = text.map_or_else(|| "This is not allowed here.".to_owned(), truncate_text);
        let condition = condition.as_deref().map(short_text).transpose()?;
        to_luau(lua, &json!({ "refuse": text, "condition": condition }), false)
    })?;
    global.register("drop", |lua, _, ()| to_luau(lua, &json!({ "drop": true }), false))?;
    global.register("bare", |_, _, text: BorrowedStr| Ok(address(&text)?.bare().to_owned()))?;
    global.register("domain", |_, _, text: BorrowedStr| Ok(address(&text)?.domain().to_owned()))?;
    global.register("in_network", |_, _, (address, network): (BorrowedStr, BorrowedStr)| {
        let network: IpNet = short_text(&network)?
            .parse()
            .map_err(|_| Error::runtime(format!("{} is not a network such as 10.0.0.0/8", &*network)))?;
        Ok(address.parse::<IpAddr>().is_ok_and(|address| network.contains(&address.to_canonical())))
    })?;
    global.register("sha256", |_, running, text: BorrowedBytes| {
        running.budget.charge_step(text.len()).map(|()| HEXLOWER.encode(&Sha256::digest(&*text)))
    })?;
    global.register("hmac_sha256", |_, running, (key, text): (BorrowedBytes, BorrowedBytes)| {
        running.budget.charge_step(key.len() + text.len())?;
        let mac = Hmac::<Sha256>::new_from_slice(&key).map_err(Error::runtime)?;
        Ok(HEXLOWER.encode(&mac.chain_update(&*text).finalize().into_bytes()))
    })?;
    let regexes = RegexTable::default();
    global.register("regex", move |lua, running, pattern: BorrowedStr| regexes.get(lua, running, &pattern))
}
