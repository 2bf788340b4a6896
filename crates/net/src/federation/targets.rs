//! The servers of a domain, in the order in which to try them (RFC 2782, RFC 6120 3.2, XEP-0368 3).

/// A server to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S2sTarget {
    /// Its DNS name or IP address.
    pub host: Box<str>,
    /// Its port.
    pub port: u16,
    /// True if TLS begins with the first byte.
    pub is_direct: bool,
}

/// An SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SrvRecord {
    pub(super) priority: u16,
    pub(super) weight: u16,
    pub(super) target: S2sTarget,
}

/// Sorts the records of both kinds by priority. Within a priority the order is random, and a higher weight makes an
/// early position more likely. `random` returns a number from 0 to its argument.
pub(super) fn sort_records(
    mut records: Vec<SrvRecord>,
    mut random: impl FnMut(u32) -> u32,
) -> Vec<S2sTarget> {
    // A record with weight 0 must be first to have a small chance.
    records.sort_by_key(|record| (record.priority, record.weight));
    let mut targets = Vec::with_capacity(records.len());
    while let Some(priority) = records.first().map(|record| record.priority) {
        let same = records.iter().take_while(|record| record.priority == priority);
        let total = same.map(|record| u32::from(record.weight)).sum();
        let chosen = random(total);
        let mut sum = 0;
        let index = records.iter().position(|record| {
            sum += u32::from(record.weight);
            sum >= chosen
        });
        targets.push(records.remove(index.unwrap_or(0)).target);
    }
    targets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(priority: u16, weight: u16, host: &str) -> SrvRecord {
        SrvRecord { priority, weight, target: S2sTarget { host: host.into(), port: 5269, is_direct: false } }
    }

    #[test]
    fn priority_comes_before_weight() {
        let records = vec![
            service(20, 0, "last"),
            service(10, 60, "heavy"),
            service(10, 10, "light"),
            service(10, 0, "none"),
        ];
        let names = |random: fn(u32) -> u32| -> Vec<String> {
            sort_records(records.clone(), random).into_iter().map(|target| target.host.into()).collect()
        };
        assert_eq!(names(|_| 0), ["none", "light", "heavy", "last"]);
        assert_eq!(names(|total| total), ["heavy", "light", "none", "last"]);
    }
}
