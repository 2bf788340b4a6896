//! The functions that a script can call. `docs/script-reference.md` describes each.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;

use data_encoding::HEXLOWER;
use hmac::{Hmac, KeyInit, Mac};
use ipnet::IpNet;
use mlua::{
    AnyUserData, BorrowedBytes, BorrowedStr, Error, FromLuaMulti, IntoLuaMulti, Lua, Result, Table, UserData,
    UserDataMethods, Value, Variadic,
};
use regex::{Regex, RegexBuilder};
use serde_json::{Value as Json, json};
use sha2::{Digest, Sha256};
use stentor_entities::scripts::{ScriptAction, WebRequest};
use stentor_xmpp::Jid;

use crate::engine::{RunningCall, truncate_text};
use crate::json::{from_luau, to_luau};
use crate::limits::{REGEX_BYTES_MAX, REGEXES_MAX};

/// The standard functions that would load code, keep something beyond a call, or give another result in each run.
const REMOVED_GLOBALS: [&str; 7] =
    ["collectgarbage", "gcinfo", "getfenv", "loadstring", "print", "require", "setfenv"];

/// Searches for plain text are single steps, and take the product of both sizes at worst.
const PRELUDE: &str = r#"
math.random, math.randomseed = nil, nil
for _, name in { "find", "split" } do
    local search = string[name]
    string[name] = function(text, wanted, ...)
        if #tostring(text) * #tostring(wanted) > 1e9 then error("the texts are too long for " .. name, 2) end
        return search(text, wanted, ...)
    end
end
function escape(text)
    return (string.gsub(text, "[&<>'\"]", { ["&"] = "&amp;", ["<"] = "&lt;", [">"] = "&gt;", ["'"] = "&apos;", ['"'] = "&quot;" }))
end
"#;

/// A regular expression, which takes linear time.
struct ScriptRegex(Regex, Rc<RunningCall>);

impl UserData for ScriptRegex {
    fn add_methods<M: UserDataMethods<Self>>(methods: &mut M) {
        methods.add_method("find", |_, Self(regex, running), text: Option<BorrowedStr>| {
            let Some(text) = text else { return Ok(None) };
            running
                .budget
                .charge_step(text.len())
                .map(|()| regex.find(&text).map(|found| found.as_str().to_owned()))
        });
        methods.add_method(
            "replace",
            |_, Self(regex, running), (text, by): (Option<BorrowedStr>, BorrowedStr)| {
                let Some(text) = text else { return Ok(None) };
                let mut replaced = String::new();
                let mut end = 0;
                running.budget.charge_step(text.len())?;
                for found in regex.find_iter(&text) {
                    running.budget.charge_step(by.len())?;
                    replaced.extend([text.get(end..found.start()).unwrap_or_default(), &by]);
                    end = found.end();
                }
                Ok(Some(replaced + text.get(end..).unwrap_or_default()))
            },
        );
    }
}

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
    fn json(&self, value: &Value) -> Result<Json> {
        let (json, bytes) = from_luau(value)?;
        self.budget.charge_step(bytes).map(|()| json)
    }
}

fn address(text: &str) -> Result<Jid> {
    Jid::parse(text).map_err(|why| Error::runtime(format!("{text:?} is no address: {why}")))
}

pub(crate) fn install(lua: &Lua, running: &Rc<RunningCall>) -> Result<()> {
    for name in REMOVED_GLOBALS {
        lua.globals().set(name, Value::Nil)?;
    }
    lua.load(PRELUDE).set_name("=prelude").exec()?;
    let global = FunctionRegistrar(lua, running, lua.globals());
    install_call_functions(&global)?;
    install_pure_functions(&global)?;
    let json = FunctionRegistrar(lua, running, lua.create_table()?);
    json.register("encode", |_, running, value: Value| Ok(running.json(&value)?.to_string()))?;
    json.register("decode", |lua, running, text: BorrowedStr| {
        running.budget.charge_step(text.len())?;
        to_luau(
            lua,
            &serde_json::from_str(&text).map_err(|why| Error::runtime(format!("this is no JSON: {why}")))?,
            false,
        )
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
    global.register("timer", |_, running, (name, seconds, data): (BorrowedStr, Option<f64>, Value)| {
        let data = running.json(&data)?;
        running.with(|call| call.set_timer(&name, seconds, data))
    })?;
    global.register("send", |_, running, (to, text): (String, Value)| match running.json(&text)? {
        Json::String(text) if !text.is_empty() => {
            running.with(|call| call.add_action(ScriptAction::Send { to, text }))
        }
        _ => Err(Error::runtime("send needs an address and a text")),
    })?;
    global.register("call", |_, running, (operation, input): (String, Value)| {
        let input = if input.is_nil() { json!({}) } else { running.json(&input)? };
        running.with(|call| call.add_action(ScriptAction::Call { operation, input }))
    })?;
    global.register("ask", |lua, running, (service, body): (String, Value)| {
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
        to_luau(lua, &json!({ "refuse": text, "condition": condition }), false)
    })?;
    global.register("bare", |_, _, text: BorrowedStr| Ok(address(&text)?.bare().to_owned()))?;
    global.register("domain", |_, _, text: BorrowedStr| Ok(address(&text)?.domain().to_owned()))?;
    global.register("in_network", |_, _, (address, network): (BorrowedStr, BorrowedStr)| {
        let network: IpNet = network
            .parse()
            .map_err(|_| Error::runtime(format!("{} is no network, such as 10.0.0.0/8", &*network)))?;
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
    // The file's top level runs with each call, so an expression is compiled only the first time.
    let known = RefCell::new(HashMap::<String, AnyUserData>::new());
    global.register("regex", move |lua, running, pattern: BorrowedStr| {
        let mut known = known.borrow_mut();
        if let Some(compiled) = known.get(&*pattern) {
            return Ok(compiled.clone());
        }
        let regex =
            RegexBuilder::new(&pattern).size_limit(REGEX_BYTES_MAX).build().map_err(Error::runtime)?;
        running.budget.check_cpu_time()?;
        if known.len() >= REGEXES_MAX {
            // Luau does not know their size, and would keep them for long.
            for (_, compiled) in known.drain() {
                compiled.destroy()?;
            }
        }
        let compiled = lua.create_userdata(ScriptRegex(regex, Rc::clone(running)))?;
        known.insert(pattern.to_owned(), compiled.clone());
        Ok(compiled)
    })
}
