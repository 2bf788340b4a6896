use super::*;

fn written(element: &Element) -> String {
    let mut out = String::new();
    element.write_to("jabber:client", &mut out);
    out
}

#[test]
fn element_is_written_with_correct_namespaces() {
    let check = |xml: &str, expected: &str| {
        let element = Element::parse(xml, "jabber:client").expect(xml);
        assert_eq!(written(&element), expected, "{xml}");
        let again = Element::parse(expected, "jabber:client").expect(expected);
        assert_eq!(element, again, "{xml}");
    };
    check("<a/>", "<a/>");
    check("<a></a>", "<a/>");
    check("<a xmlns=''/>", "<a xmlns=''/>");
    check("<p:a xmlns:p='jabber:client' xmlns='x'><b/></p:a>", "<a><b xmlns='x'/></a>");
    check("<a xmlns='x'><b/><c xmlns='y'><d/></c><e/></a>", "<a xmlns='x'><b/><c xmlns='y'><d/></c><e/></a>");
    check("<a xml:lang='de' b=\"it's\"/>", "<a xml:lang='de' b='it&apos;s'/>");
    check("<a xmlns:p='y' p:b='1' b='2'/>", "<a xmlns:ns0='y' ns0:b='1' b='2'/>");
    check("<a>x&lt;<![CDATA[<&]]>&#13;\r\n</a>", "<a>x&lt;&lt;&amp;&#xD;\n</a>");
    check("<a b='&#10;\n'/>", "<a b='&#xA; '/>");
    check("<xml:a><b/></xml:a>", "<xml:a><b/></xml:a>");
    check("<a xmlns='a&amp;b\tc'/>", "<a xmlns='a&amp;b c'/>");
}

#[test]
fn prefix_in_the_value_of_an_attribute_stays_declared() {
    let check = |xml: &str, expected: &str| {
        let element = Element::parse(xml, "jabber:client").expect(xml);
        let payload = element.children().next().expect("a child").to_element();
        assert_eq!(written(&payload), expected, "{xml}");
        let again = Element::parse(expected, "jabber:client").expect(expected);
        assert_eq!(written(&again), expected, "{xml}");
        assert!(payload.root().attributes().all(|attribute| attribute.namespace != XMLNS_NS));
    };
    check(
        "<i xmlns:p='y'><a xmlns:xsi='x' xsi:type='p:T'/></i>",
        "<a xmlns:ns0='x' ns0:type='p:T' xmlns:p='y'/>",
    );
    check(
        "<i xmlns:p='y' xmlns:q='z'><a b='p:T' c=' p:U q:V'><d xmlns:p='w' e='p:T'/></a></i>",
        "<a b='p:T' c=' p:U q:V' xmlns:p='y' xmlns:q='z'><d e='p:T' xmlns:p='w'/></a>",
    );
    check(
        "<i xmlns:ns0='y'><a xmlns:xsi='x' xsi:type='ns0:T'/></i>",
        "<a xmlns:ns0_='x' ns0_:type='ns0:T' xmlns:ns0='y'/>",
    );
    check("<i xmlns:p='y'><a b='q:T' c='xml:T' d=':p' e='p'/></i>", "<a b='q:T' c='xml:T' d=':p' e='p'/>");
}

#[test]
fn declarations_for_values_do_not_multiply_the_size() {
    let xml = format!("<a xmlns:p='{}'>{}</a>", "y".repeat(100_000), "<b c='p:T'/>".repeat(100));
    let element = Element::parse(&xml, "jabber:client").expect("an element");
    assert!(written(&element).len() < 3 * xml.len());
}

#[test]
fn element_can_be_built() {
    let inner = Element::parse("<i xmlns='y' z='1'>t<j/></i>", "").expect("an element");
    let element = ElementBuilder::new("a", "x")
        .open("b", "x")
        .attr("k", "v")
        .text("one")
        .text(" two\0")
        .close()
        .attr("late", "1")
        .attr("late", "2")
        .attr("xml:lang", "de")
        .child(inner.root())
        .open("c", "")
        .build();
    let expected = "<a xmlns='x' late='2' xml:lang='de'><b k='v'>one two\u{FFFD}</b>\
                    <i xmlns='y' z='1'>t<j/></i><c xmlns=''/></a>";
    assert_eq!(written(&element), expected);
    let copy = element.child("i", "y").expect("a child").to_element();
    assert_eq!(copy, inner);
    assert_ne!(element, inner);
}

#[test]
fn element_content_is_read() {
    let element =
        Element::parse("<a x='1'>t<b>u</b>v<c xmlns='y'/><b n='2'/></a>", "ns").expect("an element");
    assert!(element.is("a", "ns"));
    assert_eq!(element.attribute("x"), Some("1"));
    assert_eq!(element.text(), "tv");
    let names: Vec<_> = element.children().map(|c| (c.name(), c.namespace())).collect();
    assert_eq!(names, [("b", "ns"), ("c", "y"), ("b", "ns")]);
    assert_eq!(element.child("b", "ns").map(ElementRef::text).as_deref(), Some("u"));
    assert!(element.child("b", "y").is_none());
}

#[test]
fn anything_but_one_element_is_refused() {
    for xml in [
        "",
        " ",
        "x",
        "<a>",
        "<a/><b/>",
        "<a/>x",
        "</a>",
        "<?xml version='1.0'?><a/>",
        "<!--x--><a/>",
        "<p:a/>",
    ] {
        assert!(Element::parse(xml, "").is_err(), "{xml}");
    }
    assert!(Element::parse(" <a/>\n", "").is_ok());
}

/// Content that grows many times if each use declares its namespace, or if each character gets its usual escape.
fn inflating_contents() -> Vec<String> {
    let long = "n".repeat(1_000);
    let quotes = "'".repeat(1_000);
    let many = |text: &str| text.repeat(1_500);
    let own_namespaces: String =
        (0..400).map(|n| format!("<g xmlns:p='{n}{long}'>{}</g>", "<p:b/>".repeat(5))).collect();
    vec![
        format!("<a xmlns:p='{long}'>{}</a>", many("<p:b/>")),
        format!("<a xmlns:p=\"{quotes}\">{}</a>", many("<p:b/>")),
        format!("<a xmlns:p='{long}'>{}</a>", many("<b p:c=''/>")),
        format!("<a xmlns:p='{long}' xmlns:q='q{long}'>{}</a>", many("<p:b><q:c><p:d/></q:c></p:b>")),
        format!("<p:a xmlns:p='x' xmlns='{long}'>{}</p:a>", many("<b/>")),
        format!("<p:a xmlns:p='x' xmlns=''><p:b>{}</p:b></p:a>", many("<c/>")),
        format!("<a xmlns='x' xmlns:c='jabber:client'>{}</a>", many("<c:b/>")),
        format!("<a xmlns:n0='{long}' xmlns:p='p{long}'>{}</a>", "<p:b c='n0:T'/>".repeat(200)),
        format!("<a>{own_namespaces}</a>"),
        format!("<a>{}</a>", many("<b c=\"''>>>>\"/>")),
        format!("<a>{}</a>", many("<b c='\"\"\"\"\"\"\"\"&apos;'/>")),
        format!("<a>{}</a>", many("<b>>>>>>>>>></b>")),
        format!("<a><b><![CDATA[{}]]></b></a>", many("<&")),
        format!("<a><b>{}</b></a>", many("<![CDATA[<<<<<<<<&&&&&&&&]]]]><![CDATA[>]]]>&#13;")),
    ]
}

#[test]
fn element_is_never_written_much_larger_than_it_came() {
    for (row, xml) in inflating_contents().iter().enumerate() {
        let element = Element::parse(xml, "jabber:client").expect("an element");
        let list = ElementBuilder::new("list", "urn:list");
        let whole = ElementBuilder::new("list", "urn:list").child(element.root()).build();
        let one_by_one = element.children().fold(list, ElementBuilder::child).build();
        for (form, copy) in [("parsed", element), ("copied", whole), ("copied one by one", one_by_one)] {
            let text = written(&copy);
            assert!(text.len() <= 5 * xml.len() / 2, "row {row}, {form}: {} from {}", text.len(), xml.len());
            assert!(copy.text.len() <= 2 * xml.len(), "row {row}, {form}: the tree is too large");
            let limits = XmlLimits { namespaces_max: 8, ..XmlLimits::STORED };
            let again = Element::parse_within(limits, &text, "jabber:client");
            assert!(again.as_ref() == Ok(&copy), "row {row}, {form}: {:?}", again.err());
        }
    }
}

#[test]
fn compact_form_keeps_the_meaning() {
    let check = |xml: &str, expected: &str| {
        let element = Element::parse(xml, "jabber:client").expect(xml);
        let mut out = String::new();
        compact::write(element.root(), "jabber:client", &mut out);
        assert_eq!(out, expected, "{xml}");
        assert_eq!(Element::parse(&out, "jabber:client"), Ok(element), "{xml}");
    };
    check("<a><b xmlns='x'><c/></b><b xmlns='x'/></a>", "<a><b xmlns='x'><c/></b><b xmlns='x'/></a>");
    check("<a xmlns:p='x'><b><p:c/><p:c>t</p:c></b></a>", "<a><b xmlns:n0='x'><n0:c/><n0:c>t</n0:c></b></a>");
    check("<a xmlns:p='x' p:b='1' xml:lang='de'/>", "<a xmlns:n0='x' n0:b='1' xml:lang='de'/>");
    check("<p:a xmlns:p='x' xmlns=''><b/><b/></p:a>", "<n0:a xmlns='' xmlns:n0='x'><b/><b/></n0:a>");
    check(
        "<a xmlns:p='x'><b c='p:T'/><b xmlns:p='y' c='p:T'/><b c='p:T'/></a>",
        "<a xmlns:p='x'><b c='p:T'/><b xmlns:p='y' c='p:T'/><b c='p:T'/></a>",
    );
    check("<a b='&apos;&lt;&#10;'>&gt;x&gt;]]&gt;</a>", "<a b=\"'&lt;&#xA;\">&gt;x>]]&gt;</a>");
    check("<a>&lt;&lt;&lt;&amp;]]&gt;&#13;</a>", "<a><![CDATA[<<<&]]]]>&gt;&#xD;</a>");
}

/// Many clients read no prefixes, so a list must get none because its entries have the same namespace.
#[test]
fn list_of_ordinary_elements_gets_no_prefixes() {
    let entry = "<b xmlns='http://jabber.org/protocol/a-rather-long-namespace'/>";
    let source = Element::parse(&format!("<a>{}</a>", entry.repeat(100)), "").expect("an element");
    let list = source.children().fold(ElementBuilder::new("list", "x"), ElementBuilder::child).build();
    assert_eq!(written(&list), format!("<list xmlns='x'>{}</list>", entry.repeat(100)));
}
