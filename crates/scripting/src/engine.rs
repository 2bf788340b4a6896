//! One interpreter for each script and thread. The file's top level runs again with each call, so no variable outlives
//! a call, and a call has the same result on every thread and member.

use parking_lot::Mutex;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use mlua::chunk::{ChunkMode, Compiler};
use mlua::{AnyUserData, Error, Function, Lua, LuaOptions, Result, StdLib, Table, Value, VmState};
use serde_json::Value as Json;
use stentor_entity_core::protocol::is_internal;
use stentor_entity_core::scripts::{CompiledScript, HookCall, ScriptHook, ScriptManifest};
use stentor_entity_core::webhooks::WebhookEventKind;

use crate::budget::ExecutionBudget;
use crate::json::{from_luau, to_luau};
use crate::limits::{
    CPU_TIME_MAX, GARBAGE_BYTES_MAX, LINE_CHARS_MAX, LINES_PER_SECOND_MAX, LOAD_TIME_MAX, MEMORY_BYTES_MAX,
};
use crate::stanza::StanzaHandle;
use crate::{ScriptSource, functions};

thread_local! {
    static INTERPRETERS: RefCell<Vec<(Weak<CompiledCode>, LuauInterpreter)>> = RefCell::default();
}

#[derive(Debug)]
struct CompiledCode {
    file: String,
    bytecode: Vec<u8>,
    options: Json,
}

/// A compiled script.
#[derive(Debug)]
struct LuauProgram {
    name: String,
    code: Arc<CompiledCode>,
    /// The start of the current one-second window, the lines in it, and the lines suppressed since the last logged one.
    log_throttle: Mutex<(Instant, u64, u64)>,
}

/// The call that an interpreter runs.
#[derive(Default)]
pub(crate) struct RunningCall {
    call: RefCell<Option<HookCall>>,
    /// Counts the calls of the interpreter.
    pub number: Cell<u64>,
    pub budget: ExecutionBudget,
}

impl RunningCall {
    pub(crate) fn with<T>(
        &self,
        work: impl FnOnce(&mut HookCall) -> std::result::Result<T, String>,
    ) -> Result<T> {
        let mut call = self.call.try_borrow_mut().map_err(Error::runtime)?;
        let call =
            call.as_mut().ok_or_else(|| Error::runtime("this function can only be called inside a hook"))?;
        work(call).map_err(|why| Error::RuntimeError(truncate_text(why)))
    }
}

struct LuauInterpreter {
    /// The top level of the file.
    main_chunk: Function,
    /// The script's own globals. Lookups fall back to the standard globals, which are read-only.
    globals: Table,
    stanza: AnyUserData,
    running: Rc<RunningCall>,
    lua: Lua,
}

impl LuauInterpreter {
    fn new(code: &CompiledCode) -> Result<Self> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::UTF8 | StdLib::BIT | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::default())?;
        let running = Rc::new(RunningCall::default());
        functions::install(&lua, &running)?;
        lua.globals().set("options", to_luau(&lua, &code.options, true)?)?;
        let stanza = lua.create_userdata(StanzaHandle(Rc::clone(&running)))?;
        lua.sandbox(true)?;
        let chunk =
            lua.load(&code.bytecode[..]).set_mode(ChunkMode::Binary).set_name(format!("={}", code.file));
        let main_chunk = chunk.into_function()?;
        lua.set_memory_limit(MEMORY_BYTES_MAX)?;
        let counted = Rc::clone(&running);
        let file = code.file.clone();
        lua.set_interrupt(move |lua| {
            // Only a function of the library has no line, and only one that matches a pattern is interrupted.
            let line = || lua.inspect_stack(0, |frame| frame.current_line()).flatten();
            let Err(error) = counted.budget.charge_interrupt(|| line().is_none()) else {
                return Ok(VmState::Continue);
            };
            // The library adds no source location to the error of an interrupt.
            let is_in_file = lua.inspect_stack(0, |frame| {
                frame.source().short_src.as_deref() != Some(functions::PRELUDE_NAME)
            });
            Err(match (counted.budget.exhausted.get(), line()) {
                (Some(why), Some(line)) if is_in_file == Some(true) => {
                    Error::runtime(format!("{file}:{line}: {why}"))
                }
                _ => error,
            })
        });
        let interpreter = Self { main_chunk, globals: lua.globals(), stanza, running, lua };
        // This compiles the file's regular expressions, so that no call pays for that. The next run has the same error.
        let _ = interpreter.with_main_chunk(LOAD_TIME_MAX, || Ok(()));
        Ok(interpreter)
    }

    /// Runs the top level of the file, and then `work`.
    fn with_main_chunk<T>(&self, cpu_time_max: Duration, work: impl FnOnce() -> Result<T>) -> Result<T> {
        if self.lua.used_memory() > GARBAGE_BYTES_MAX {
            self.lua.gc_collect()?;
        }
        self.running.number.set(self.running.number.get() + 1);
        self.running.budget.reset(cpu_time_max);
        let done = self.main_chunk.call::<()>(()).and_then(|()| work());
        self.globals.clear()?;
        match self.running.budget.exhausted.get() {
            Some(why) if done.is_ok() => Err(Error::runtime(why)),
            _ => done,
        }
    }

    fn run(&self, call: HookCall) -> (HookCall, Result<Json>) {
        let hook = call.hook;
        let context = Arc::clone(&call.context);
        let has_stanza = call.stanza.is_some();
        let mut call = Some(call);
        let value = self.with_main_chunk(CPU_TIME_MAX, || {
            self.running.call.replace(call.take());
            let function = self.globals.raw_get::<Function>(hook.name())?;
            let context = to_luau(&self.lua, &context, false)?;
            let value: Value =
                if has_stanza { function.call((&self.stanza, context)) } else { function.call(context) }?;
            Ok(from_luau(&value)?.0)
        });
        (call.or_else(|| self.running.call.take()).expect("it is in one of the two places"), value)
    }

    fn declarations(&self) -> Result<ScriptManifest> {
        let script_error = |text: String| Err(Error::RuntimeError(text));
        let list = |name| self.globals.raw_get::<Option<Vec<String>>>(name).map(Option::unwrap_or_default);
        let is_defined = |name| self.globals.raw_get::<Value>(name).is_ok_and(|value| value.is_function());
        let hooks: Vec<_> =
            ScriptHook::NAMED.iter().filter(|(name, _)| is_defined(*name)).map(|(_, hook)| *hook).collect();
        let named = list("events")?;
        let namespaces = list("namespaces")?;
        let declared_release = self.globals.raw_get::<Option<String>>("written_for").ok().flatten();
        // A node has no scripts.
        let of_nodes = [
            WebhookEventKind::ItemPublished,
            WebhookEventKind::NotificationOutcome,
            WebhookEventKind::NotificationGap,
        ];
        let kinds = || WebhookEventKind::NAMED.iter().filter(|(_, kind)| !of_nodes.contains(kind));
        if let Some(unknown) = named.iter().find(|name| kinds().all(|(known, _)| known != name)) {
            let known: Vec<_> = kinds().map(|(name, _)| *name).collect();
            return script_error(format!("events has {unknown}; allowed: {}", known.join(", ")));
        }
        let events: Vec<_> = kinds()
            .filter(|(name, _)| named.iter().any(|listed| listed == name))
            .map(|(_, kind)| *kind)
            .collect();
        let names: Vec<_> = ScriptHook::NAMED.iter().map(|(name, _)| *name).collect();
        let mut globals = self.globals.pairs::<String, Value>().flatten();
        // Such a function is most likely a hook with a typo in its name.
        match globals.find(|(name, value)| value.is_function() && !names.contains(&name.as_str())) {
            Some((name, _)) => script_error(format!(
                "{name} is not a hook; write `local function {name}`, or use one of: {}",
                names.join(", ")
            )),
            None if hooks.is_empty() => {
                script_error(format!("it defines no hook; define one of: {}", names.join(", ")))
            }
            None if !events.is_empty() && !hooks.contains(&ScriptHook::Event) => {
                script_error("the list `events` needs a function named `event`".to_owned())
            }
            None if namespaces.is_empty() == hooks.contains(&ScriptHook::Request) => script_error(
                "the function `request` and the list `namespaces` must be defined together".to_owned(),
            ),
            None if namespaces.iter().any(|namespace| is_internal(namespace)) => script_error(
                "`namespaces` contains a namespace that is reserved for the server; remove it".to_owned(),
            ),
            None => Ok(ScriptManifest { hooks, events, namespaces, declared_release }),
        }
    }
}

pub(crate) fn truncate_text(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(LINE_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
        text.shrink_to_fit();
    }
    text
}

/// An error as one line, which begins with the file, and with the line if that is known.
fn describe_error(file: &str, error: &Error) -> String {
    let mut cause = error;
    let mut trace = "";
    while let Error::CallbackError { traceback, cause: inner } = cause {
        cause = inner;
        trace = traceback;
    }
    let text = match cause {
        Error::SyntaxError { message, .. } => format!("{file}:{message}"),
        Error::MemoryError(_) => format!("the call takes more than {} MiB of memory", MEMORY_BYTES_MAX >> 20),
        Error::RuntimeError(text) => text.clone(),
        other => other.to_string(),
    };
    let (text, inner) = text.split_once("\nstack traceback:").unwrap_or((&text, ""));
    let line = |trace: &str| trace.split_once(&format!("{file}:"))?.1.split(':').next()?.parse::<u32>().ok();
    let text = text.split_whitespace().take(LINE_CHARS_MAX).collect::<Vec<_>>().join(" ");
    truncate_text(match line(trace).or_else(|| line(inner)) {
        _ if text.starts_with(file) => text,
        Some(line) => format!("{file}:{line}: {text}"),
        None => format!("{file}: {text}"),
    })
}

pub(crate) fn compile(
    source: ScriptSource<'_>,
) -> std::result::Result<(Arc<dyn CompiledScript>, ScriptManifest), String> {
    let compiled = || {
        let bytecode = Compiler::new().compile(source.text)?;
        let code = CompiledCode { file: source.file.to_owned(), bytecode, options: source.options.clone() };
        let interpreter = LuauInterpreter::new(&code)?;
        let manifest = interpreter.with_main_chunk(CPU_TIME_MAX, || interpreter.declarations())?;
        Ok((manifest, Arc::new(code)))
    };
    let (manifest, code) = compiled().map_err(|error| describe_error(source.file, &error))?;
    Ok((
        Arc::new(LuauProgram {
            name: source.name.to_owned(),
            code,
            log_throttle: Mutex::new((Instant::now(), 0, 0)),
        }),
        manifest,
    ))
}

impl CompiledScript for LuauProgram {
    fn run(&self, call: HookCall) -> (HookCall, std::result::Result<Json, String>) {
        let (call, value) = INTERPRETERS.with_borrow_mut(|interpreters| {
            if let Some((_, interpreter)) =
                interpreters.iter().find(|(code, _)| code.as_ptr() == Arc::as_ptr(&self.code))
            {
                return interpreter.run(call);
            }
            // A reload has replaced the scripts.
            interpreters.retain(|(code, _)| code.strong_count() > 0);
            match LuauInterpreter::new(&self.code) {
                Ok(interpreter) => {
                    let result = interpreter.run(call);
                    interpreters.push((Arc::downgrade(&self.code), interpreter));
                    result
                }
                Err(error) => (call, Err(error)),
            }
        });
        (call, value.map_err(|error| describe_error(&self.code.file, &error)))
    }

    fn log(&self, owner: &str, is_failure: bool, line: &str) {
        let (since, lines, suppressed) = &mut *self.log_throttle.lock();
        if since.elapsed() >= Duration::from_secs(1) {
            *since = Instant::now();
            *lines = 0;
        }
        *lines += 1;
        if *lines > LINES_PER_SECOND_MAX {
            *suppressed += 1;
            return;
        }
        let script = &self.name;
        let suppressed = std::mem::take(suppressed);
        match is_failure {
            true => tracing::warn!(
                script,
                owner,
                reason = line,
                unsaid = suppressed,
                "a script has failed; correct the script, and test it with `stentor script try`"
            ),
            false => tracing::info!(script, owner, line, unsaid = suppressed, "a script says"),
        }
    }
}
