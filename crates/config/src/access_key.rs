//! The access key for an S3 server, in the file and the variables that other programs for S3 use as well.

use std::env;

use stentor_http::S3AccessKey;
use zeroize::Zeroizing;

/// The names of the key's parts in a file. The environment variables have these names in upper case.
const ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
const TOKEN: &str = "aws_session_token";

/// The name of a profile, and its settings. The lines before the first name are a profile with an empty one.
type AwsProfile<'t> = (&'t str, Vec<(&'t str, &'t str)>);

/// The access key in a file. It is that of the profile `default`. If that has no key, the first profile counts.
pub(super) fn key_in_file(text: &[u8]) -> Result<S3AccessKey, &'static str> {
    let text = std::str::from_utf8(text).map_err(|_| "is not UTF-8: save the file as UTF-8")?;
    let profiles = profiles(text);
    let with_key =
        || profiles.iter().filter(|(_, settings)| settings.iter().any(|(name, _)| is_key_field(name)));
    let profile = with_key().find(|(name, _)| *name == "default").or_else(|| with_key().next());
    let settings = profile.map(|(_, settings)| &**settings).unwrap_or_default();
    let value =
        |wanted| settings.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|setting| setting.1);
    let id = value(ID).ok_or("has no aws_access_key_id")?;
    let secret = value(SECRET).ok_or("has no aws_secret_access_key")?;
    access_key(id, secret, value(TOKEN)).ok_or("has an access key with spaces or non-ASCII characters")
}

fn is_key_field(name: &str) -> bool {
    [ID, SECRET].iter().any(|part| name.eq_ignore_ascii_case(part))
}

fn profiles(text: &str) -> Vec<AwsProfile<'_>> {
    let mut profiles = vec![("", Vec::new())];
    for line in text.lines().map(without_comment) {
        if let Some(name) = line.strip_prefix('[') {
            profiles.push((name.split(']').next().unwrap_or_default().trim(), Vec::new()));
        } else if let (Some((name, value)), Some((_, settings))) = (line.split_once('='), profiles.last_mut())
        {
            // Amazon's pages offer the key as lines for a shell, too.
            settings.push((name.trim_prefix("export ").trim(), value));
        }
    }
    profiles
}

/// A comment begins with `#` or `;`, at the beginning of a line or after a blank. A value may begin with one.
fn without_comment(line: &str) -> &str {
    let is_comment = |before: &str| {
        before.is_empty() || (before.ends_with(char::is_whitespace) && !before.trim_end().ends_with('='))
    };
    let mut before = line.match_indices(['#', ';']).filter_map(|(at, _)| line.get(..at));
    before.find(|before| is_comment(before)).unwrap_or(line).trim()
}

pub(super) fn key_in_environment() -> Result<S3AccessKey, String> {
    let variables = [ID, SECRET, TOKEN].map(str::to_ascii_uppercase);
    let [id, secret, token] = variables.each_ref().map(|name| env::var(name).ok().map(Zeroizing::new));
    let [id_name, secret_name, _] = &variables;
    let (Some(id), Some(secret)) = (id, secret) else {
        return Err(format!(
            "credentials_file is not set, and the environment variable {id_name} or {secret_name} is \
         missing"
        ));
    };
    let key = access_key(&id, &secret, token.as_ref().map(|token| token.as_str()));
    key.ok_or_else(|| format!("{id_name} and {secret_name} are not a valid access key"))
}

/// The key with these parts, each of which may have blanks and quotes around it.
fn access_key(id: &str, secret: &str, token: Option<&str>) -> Option<S3AccessKey> {
    let word = |text: &str| {
        let text = unquoted(text);
        let is_word = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_word.then(|| text.to_owned())
    };
    let token = match token.filter(|token| !unquoted(token).is_empty()) {
        Some(token) => Some(Zeroizing::new(word(token)?)),
        None => None,
    };
    Some(S3AccessKey { id: word(id)?, secret: Zeroizing::new(word(secret)?), token })
}

fn unquoted(text: &str) -> &str {
    let text = text.trim();
    ['"', '\''].into_iter().find_map(|quote| text.strip_circumfix(quote, quote)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_file_is_parsed_in_common_formats() {
        let check = |text: &str, expected: Result<(&str, &str), &str>| {
            let key = key_in_file(text.as_bytes());
            let key = key.as_ref().map(|key| (&*key.id, key.secret.as_str())).map_err(|why| *why);
            assert_eq!(key, expected, "{text}");
        };
        let other = "[other]\naws_access_key_id = b\naws_secret_access_key = t\n";
        let key = "aws_access_key_id = a\r\naws_secret_access_key=s=/+\r\n";
        for text in [
            key,
            &format!("\n# mine\n[default]\nregion = x\n{key}{other}"),
            &format!("{other}[ default ] ; the one\n{key}"),
            &format!("; uploads\n[mine]\n; aws_access_key_id = old\n{key}{other}"),
            &format!("[default]\nregion = x\n[mine]\n{key}"),
            "aws_access_key_id = \"a\" # new\naws_secret_access_key = 's=/+'",
            "export AWS_ACCESS_KEY_ID=\"a\"\nexport AWS_SECRET_ACCESS_KEY=\"s=/+\"\n",
        ] {
            check(text, Ok(("a", "s=/+")));
        }
        check("aws_access_key_id = a\naws_secret_access_key = #s;t#\n", Ok(("a", "#s;t#")));
        check(&format!("[default]\naws_access_key_id = a\n{other}"), Err("has no aws_secret_access_key"));
        check("the-secret\n", Err("has no aws_access_key_id"));
        check(
            "aws_access_key_id = a b\naws_secret_access_key = s\n",
            Err("has an access key with spaces or non-ASCII characters"),
        );
        let temporary = key_in_file(format!("{key}aws_session_token = t==").as_bytes()).expect("a key");
        assert_eq!(temporary.token, Some("t==".to_owned().into()));
    }
}
