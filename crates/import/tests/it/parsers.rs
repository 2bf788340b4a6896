//! Lua literals and Erlang terms.

use crate::fuzz;
use proptest::prelude::*;
use std::assert_matches;
use std::io::Read;
use stentor_import::erlang::{self, ErlangTerm, SyntaxError};
use stentor_import::lua::{self, LuaValue};

const LUA: &[u8] = include_bytes!("../../../../fuzz/seeds/lua/message");
const ERLANG: &[u8] = include_bytes!("../../../../fuzz/seeds/erlang/row");

fn lua(text: impl Read) -> Result<Option<LuaValue>, SyntaxError> {
    lua::LuaParser::new(text).next_statement()
}

fn erlang(text: impl Read) -> Result<Option<ErlangTerm>, SyntaxError> {
    erlang::ErlangParser::new(text).next_term()
}

#[test]
fn lua_values_are_read() {
    let text = |text: &str| LuaValue::Text(text.as_bytes().into());
    for (given, expected) in [
        (r#"return "\195\169\"\\\n\0491";"#, text("é\"\\\n11")),
        ("-- note\nitem(-1.5e3);", LuaValue::Number(-1_500.0)),
        ("return (1/0)", LuaValue::Number(f64::INFINITY)),
        ("return {'a', [2] = nil; b = true, [false] = {}}", {
            let pairs = vec![
                (text("b"), LuaValue::Boolean(true)),
                (LuaValue::Boolean(false), LuaValue::Table(vec![], vec![])),
            ];
            LuaValue::Table(vec![text("a"), LuaValue::Nil], pairs)
        }),
    ] {
        assert_eq!(lua(given.as_bytes()).unwrap(), Some(expected), "{given}");
    }
}

#[test]
fn lua_code_is_refused() {
    for given in ["os.exit() ", "return print('a') ", "return {1 + 1}", r#"return "\256" "#, "return {a.b}"] {
        assert_matches!(lua(given.as_bytes()), Err(SyntaxError::Malformed(1, _)), "{given}");
    }
}

#[test]
fn erlang_terms_are_read() {
    let bytes = |text: &str| ErlangTerm::Bytes(text.into());
    for (given, expected) in [
        (r#"<<"jürgen\n\"">>."#, bytes("jürgen\n\"")),
        ("<<233,155,\n 170>>.", bytes("雪")),
        (r#"<<"é"/utf8,"\x{96EA}\101">>."#, bytes("é雪A")),
        (
            "% note\n{'a b',-7,[],<<>>}.",
            ErlangTerm::Tuple(vec![
                ErlangTerm::Atom("a b".into()),
                ErlangTerm::Integer(-7),
                ErlangTerm::List(vec![]),
                bytes(""),
            ]),
        ),
        ("[1.5e3,<0.1.0>,#Ref<0.1>,99999999999999999999].", ErlangTerm::List(vec![ErlangTerm::Other; 4])),
        (
            "#{a => 1}.",
            ErlangTerm::List(vec![ErlangTerm::Tuple(vec![
                ErlangTerm::Atom("a".into()),
                ErlangTerm::Integer(1),
            ])]),
        ),
    ] {
        assert_eq!(erlang(given.as_bytes()).unwrap(), Some(expected), "{given}");
    }
}

#[test]
fn endless_input_exceeds_a_limit() {
    let is_limit = |error| matches!(error, Some(SyntaxError::LimitExceeded(_)));
    assert!(is_limit(lua(b"return ".chain(std::io::repeat(b'{'))).err()));
    assert!(is_limit(erlang(std::io::repeat(b'[')).err()));
    assert!(is_limit(erlang(b"\"".chain(std::io::repeat(b'a'))).err()));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn mutated_seeds_satisfy_the_fuzz_properties(changes in prop::collection::vec((any::<usize>(), any::<usize>()), 0..4)) {
        for (seed, body) in [(LUA, fuzz::lua as fn(&[u8])), (ERLANG, fuzz::erlang)] {
            let mut input = seed.to_vec();
            for (to, from) in &changes {
                input[to % seed.len()] = seed[from % seed.len()];
            }
            body(&input);
        }
    }
}
