//! Parses sizes and rates as people write them.

/// The lowest bandwidth limit, in bytes per second. Below it, a handshake would take too long.
pub const MIN_RATE: u64 = 1_000;

/// Parses a lowercase size: `kb`, `mb`, `gb` and `tb` are powers of 1000, and `kib` and so on of 1024.
pub fn parse(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at_checked(text.find(char::is_alphabetic).unwrap_or(text.len()))?;
    let unit = unit.trim_suffix('b');
    let (unit, base) = unit.strip_suffix('i').map_or((unit, 1000.0_f64), |unit| (unit, 1024.0));
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == unit)?;
    let number = number.trim().parse::<f64>().ok().filter(|number| *number >= 0.0)?;
    Some((number * base.powi(power as i32)) as u64)
}

/// Parses a bandwidth limit in bytes per second, such as `500kB` or `2 MiB/s`.
pub fn parse_rate(text: &str) -> Result<u64, &'static str> {
    // `Mb` is the usual symbol for megabits.
    let has_bits = ["Kb", "Mb", "Gb"].iter().any(|unit| text.contains(unit));
    let text = text.trim().to_ascii_lowercase();
    let rate = parse(text.trim_suffix("/s")).filter(|rate| *rate >= MIN_RATE && !has_bits);
    rate.ok_or("a bandwidth limit is in bytes per second and at least 1kB, such as 500kB or 2MiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_bytes_per_second() {
        assert_eq!(["1000", " 500kB ", "2 MiB/s"].map(parse_rate), [1_000, 500_000, 2 << 20].map(Ok));
        assert!(
            ["", "0", "999", "-1mb", "10mbit", "10Mb", "fast"].iter().all(|text| parse_rate(text).is_err())
        );
    }
}
