//! A check that generated HTML and XML are well formed.

/// Asserts that the elements of `markup` are properly nested and closed. HTML void elements need no
/// closing tag.
pub(in crate::report) fn assert_well_formed(markup: &str) {
    const VOID: &[&str] = &["meta", "br", "hr", "input", "link", "img"];
    let mut open: Vec<&str> = Vec::new();
    let mut rest = markup;
    while let Some(at) = rest.find('<') {
        rest = &rest[at + 1..];
        let (tag, after) = rest.split_once('>').expect("the tag is terminated");
        rest = after;
        let mut words = tag.trim_start_matches('/').split([' ', '\n', '/']);
        let name = words.next().unwrap();
        assert_no_attribute_twice(tag);
        if tag.starts_with(['!', '?']) || tag.ends_with('/') || VOID.contains(&name) {
            continue;
        }
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name), "</{name}> before {rest:.60}");
            continue;
        }
        assert!(
            name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'),
            "invalid element name: <{tag}>"
        );
        open.push(name);
        if ["script", "style"].contains(&name) {
            let close = rest.find(&format!("</{name}>"));
            rest = &rest[close.expect("the element is closed")..];
        }
    }
    assert!(open.is_empty(), "never closed: {open:?}");
}

/// Asserts that `tag` has no duplicate attribute, which a browser would silently drop.
fn assert_no_attribute_twice(tag: &str) {
    let outside = tag.split('"').step_by(2);
    let mut names = std::collections::BTreeSet::new();
    for name in outside.filter_map(|part| part.strip_suffix('=')) {
        assert!(names.insert(name), "duplicate attribute in <{tag}>");
    }
}
