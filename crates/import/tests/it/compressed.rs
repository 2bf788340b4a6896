//! ejabberd's `compress_xml`. The rows are as ejabberd writes them.

use crate::records::{pieces_by_kind, pieces_in_sql};
use data_encoding::HEXLOWER;
use stentor_import::MigrationReport;

/// Imports rows of the archive of `ann@h` with the peer `bob@h/late`. Returns the XML of the messages.
fn import(rows: &[Vec<u8>]) -> (Vec<String>, MigrationReport) {
    let mut statements = "CREATE TABLE users (username, server_host, password); CREATE TABLE rosterusers (username);
        CREATE TABLE archive (username, server_host, timestamp, peer, xml); INSERT INTO users VALUES ('ann', 'h', 'x');"
        .to_owned();
    for (row, time) in rows.iter().zip(1_000..) {
        let row = HEXLOWER.encode(row);
        statements += &format!("INSERT INTO archive VALUES ('ann', 'h', {time}, 'bob@h/late', x'{row}');");
    }
    let (all, report) = pieces_in_sql(&statements, &[]).unwrap();
    let messages = pieces_by_kind(&all, "ann@h", "message");
    (messages.iter().map(|message| message["xml"].as_str().unwrap().to_owned()).collect(), report)
}

const ENCRYPTED: &[u8] =
    b"\x01\x06\x0f\x07\x03\x0b\x02\x0c\x02\x0d\x03\x011\x02\x05\x03\x05\x012\x02\x01\x03a2V\x04\x04\
    \x0f\x02\x01\x03cGF\x04\x04\x03\x05urn:n\x01z\x01\x01a\x01'\x02\x02\x01y\x02\x01\x01<\x04\x04\x04";

#[test]
fn compressed_message_keeps_its_encrypted_payload() {
    let expected = "<message xmlns='jabber:client' xml:lang='en' to='ann@h' from='bob@h/late' type='chat'>\
        <encrypted xmlns='eu.siacs.conversations.axolotl'><header sid='1'><key prekey='true' rid='2'>a2V</key></header>\
        <payload>cGF</payload></encrypted><z xmlns='urn:n' a='&apos;'><y>&lt;</y></z></message>";
    assert_eq!(import(&[ENCRYPTED.to_vec()]).0, [expected]);
}

#[test]
fn text_of_any_length_is_complete() {
    let lengths: [(usize, &[u8]); 6] = [
        (63, &[63]),
        (64, &[64, 1]),
        (4_096, &[64, 64, 1]),
        (65_535, &[127, 127, 15]),
        (70_000, &[112, 69, 1]),
        (300_000, &[96, 79, 9]),
    ];
    for (length, written) in lengths {
        let text = "a".repeat(length);
        let (messages, _) =
            import(&[[b"\x01\x06\x02\x08\x02\x01", written, text.as_bytes(), b"\x04\x04"].concat()]);
        assert!(
            messages == [format!("<message xmlns='jabber:client'><body>{text}</body></message>")],
            "{length}"
        );
    }
}

#[test]
fn damaged_compressed_messages_are_reported() {
    let mut rows: Vec<_> = (0..ENCRYPTED.len()).map(|length| ENCRYPTED[..length].to_vec()).collect();
    rows.push([ENCRYPTED, b"\x04"].concat());
    rows.push(b"\x01\x06\x02\x70\x02\x04\x04".to_vec());
    rows.push(b"\x01\x06\x02\x02\x03a><\x02\x04\x04".to_vec());
    rows.push([b"\x01".to_vec(), b"\x06\x02".repeat(100_000), vec![4; 100_000]].concat());
    let (messages, report) = import(&rows);
    assert!(messages.is_empty(), "{messages:?}");
    assert_eq!(
        report.left_out["archived messages: its compressed XML cannot be read"].count,
        rows.len() as u64
    );
}
