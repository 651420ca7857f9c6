//! The argument of `ordeal list`.

use crate::config::names::{self, UnknownName};
use crate::plan::THEMES;

/// What `ordeal list` prints instead of its overview.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Listing {
    Topic(Topic),
    /// The file of a built-in theme.
    Theme(&'static str),
}

/// A group of names, which are listed with their summaries.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Topic {
    Systems,
    Workloads,
    Nemeses,
    Themes,
    Scenarios,
    Defects,
    Models,
    All,
}

impl Topic {
    pub(crate) const NAMED: [(&str, Topic); 8] = [
        ("systems", Topic::Systems),
        ("workloads", Topic::Workloads),
        ("nemeses", Topic::Nemeses),
        ("themes", Topic::Themes),
        ("scenarios", Topic::Scenarios),
        ("defects", Topic::Defects),
        ("models", Topic::Models),
        ("all", Topic::All),
    ];

    /// The other words by which users look for a topic.
    const SYNONYMS: [(&str, Topic); 2] = [("targets", Topic::Systems), ("faults", Topic::Nemeses)];
}

impl Listing {
    /// Returns the names of the topics and of the themes.
    pub(crate) fn names() -> impl Iterator<Item = &'static str> {
        Listing::all().map(|(name, _)| name)
    }

    /// Returns the listing that `word` names or abbreviates.
    pub(super) fn parse(word: &str) -> Result<Self, UnknownName> {
        if let Some((_, topic)) = Topic::SYNONYMS.iter().find(|(name, _)| *name == word) {
            return Ok(Listing::Topic(*topic));
        }

        // Released versions had only themes, whose prefixes keep their meaning.
        let name = names::meant("theme", word, THEMES.iter().map(|(name, _)| *name))
            .or_else(|_| names::meant("topic or theme", word, Listing::names()))?;
        let found = Listing::all().find(|(known, _)| *known == name);
        Ok(found.expect("`meant` returns a known name").1)
    }

    fn all() -> impl Iterator<Item = (&'static str, Listing)> {
        let topics = Topic::NAMED.map(|(name, topic)| (name, Listing::Topic(topic)));
        let themes = THEMES
            .iter()
            .map(|(name, file)| (*name, Listing::Theme(file)));
        topics.into_iter().chain(themes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_itself_and_a_shared_prefix_means_the_theme() {
        for (name, listing) in Listing::all() {
            assert_eq!(Listing::parse(name).unwrap(), listing, "{name}");
        }
        assert_eq!(
            Listing::parse("de").ok(),
            Listing::parse("deposed-leader").ok()
        );
        assert_eq!(
            Listing::parse("def").unwrap(),
            Listing::Topic(Topic::Defects)
        );
        assert_eq!(
            Listing::parse("faults").ok(),
            Listing::parse("nemeses").ok()
        );
    }
}
