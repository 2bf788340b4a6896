//! Recognises the kind of a source, and calls its reader.

use crate::collector::Collector;
use crate::error::{Error, Result};
use crate::limits::SETTLING;
use crate::sql::{Database, Sqlite};
use crate::{Earlier, Report, Spool, ejabberd, prosody, xep_0227};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The data of a server.
pub enum Source {
    /// A file or a folder.
    Path(PathBuf),
    /// A database.
    Database(Box<dyn Database>),
}

/// The facts that are not in the sources.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The folder of the old server's uploaded files.
    pub uploads: Option<PathBuf>,
    /// The domain of the accounts, for the schema of ejabberd that does not store it.
    pub domain: Option<String>,
    /// True if the server's format level is too low for last logouts.
    pub skips_logouts: bool,
}

/// The kinds of sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    ProsodyFolder,
    ProsodySql,
    ProsodyGroups,
    EjabberdDump,
    EjabberdSql,
    Xep0227,
    Export,
}

impl Kind {
    /// The name by which a second run knows a source again. A server's own data is always whole, so a copy will do.
    /// XML may have any part of a domain, so there the path counts. Owners store a hash of these names.
    fn origin(self, path: &Path) -> String {
        match self {
            Self::ProsodyFolder => "prosody-folder".to_owned(),
            Self::ProsodySql => "prosody-sql".to_owned(),
            Self::ProsodyGroups => "prosody-groups".to_owned(),
            Self::EjabberdDump => "ejabberd-dump".to_owned(),
            Self::EjabberdSql => "ejabberd-sql".to_owned(),
            Self::Xep0227 | Self::Export => path.display().to_string(),
        }
    }

    /// Its name, and the data that it never holds.
    fn description(self) -> &'static str {
        match self {
            Self::ProsodyFolder => {
                "Prosody's data folder. It never holds passwords in LDAP, stores that are in SQL, or the groups of \
                 mod_groups, whose file is a source of its own."
            }
            Self::ProsodySql => {
                "Prosody's database. It never holds passwords in LDAP, the groups of mod_groups, whose file is a source of \
                 its own, or uploaded files, for which --uploads names the data folder."
            }
            Self::ProsodyGroups => "the groups file of Prosody. It holds nothing but groups.",
            Self::EjabberdDump => {
                "ejabberd's dump. It never holds the data of modules that use SQL, temporary rooms, or uploaded files, \
                 for which --uploads names the docroot."
            }
            Self::EjabberdSql => {
                "ejabberd's database. It never holds the data of modules that use Mnesia, temporary rooms, or uploaded \
                 files, for which --uploads names the docroot."
            }
            Self::Xep0227 => {
                "XEP-0227. It never holds rooms, nodes of services, push registrations, shared groups or files. That of \
                 ejabberd also lacks archives, OMEMO keys and all other personal nodes. That of Prosody also lacks block \
                 lists and waiting messages."
            }
            Self::Export => {
                "an export of Stentor. It never holds login tokens, invitations, last logouts, or hats and voices in rooms."
            }
        }
    }
}

/// Reads all sources into one spool. With `earlier`, it skips the archived messages that the server has. `progress`
/// gets the number of pieces so far.
///
/// # Errors
/// A source is of an unknown kind, cut, damaged or empty, or cannot be read. The damaged files of a folder are no error
/// here, so that one run finds all of them: call [`Report::check_damage`].
pub fn read(
    sources: Vec<Source>,
    options: &Options,
    earlier: Option<&dyn Earlier>,
    progress: &dyn Fn(u64),
) -> Result<(Spool, Report)> {
    let mut collector = Collector::new(progress, earlier)?;
    collector.skips_logouts = options.skips_logouts;
    // With several sources, each has only a part of an account.
    collector.settled = SystemTime::now().checked_sub(SETTLING).filter(|_| sources.len() == 1);
    let (mut has_files, mut origin) = (false, BTreeSet::new());
    for source in sources {
        let before = collector.spool.added();
        let path = if let Source::Path(path) = &source { path.canonicalize().ok() } else { None };
        let (place, kind) = match source {
            Source::Path(path) => (path.display().to_string(), read_path(&path, options, &collector)?),
            Source::Database(mut database) => {
                (database.place(), read_database(&mut *database, options, &collector)?)
            }
        };
        if collector.spool.added() == before {
            collector.report.borrow().check_damage()?;
            let hint = match kind {
                Kind::EjabberdDump => ". If ejabberd uses SQL, name its database instead",
                Kind::ProsodyGroups => ". Name a groups file behind the source that has its accounts",
                _ => "",
            };
            return Err(Error::unreadable(
                place,
                format!("it is empty: it has no account, room or node{hint}"),
            ));
        }
        origin.insert(kind.origin(&path.unwrap_or_default()));
        has_files |= matches!(kind, Kind::ProsodyFolder | Kind::ProsodySql);
        collector.report.borrow_mut().sources.push(format!("{place}: {}", kind.description()));
    }
    match options.uploads.as_deref().filter(|_| !has_files) {
        Some(folder) if prosody::is_data_folder(folder)? => prosody::read_uploads(folder, &collector)?,
        Some(folder) => ejabberd::read_uploads(folder, &collector)?,
        None => {}
    }
    collector.finish(&Vec::from_iter(origin).join(" "))
}

/// The paths in a folder, in the order of their names.
pub(crate) fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let paths =
        std::fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(Error::of_file(folder))?;
    paths.sort_unstable_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    Ok(paths)
}

const USE_DUMP: &str = "this is Mnesia's binary format. Run `ejabberdctl dump FILE`, and import that file";

fn read_path(path: &Path, options: &Options, collector: &Collector<'_>) -> Result<Kind> {
    let of_xml = |is_export| if is_export { Kind::Export } else { Kind::Xep0227 };
    if path.is_dir() {
        if path.join("schema.DAT").exists() {
            return Err(Error::unreadable(path.display(), USE_DUMP));
        } else if !prosody::is_data_folder(path)? {
            return xep_0227::read_folder(path, collector).map(of_xml);
        } else if path.join("prosody.sqlite").exists() {
            collector.leave_out(
                path.join("prosody.sqlite").display(),
                "a database in the folder: name it as a source too",
            )?;
        }
        prosody::read_folder(path, options.uploads.as_deref().unwrap_or(path), collector)?;
        return Ok(Kind::ProsodyFolder);
    }
    let mut start = Vec::new();
    File::open(path).and_then(|file| file.take(512).read_to_end(&mut start)).map_err(Error::of_file(path))?;
    let refuse = |reason: &str| Err(Error::unreadable(path.display(), reason));
    match start.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&start).trim_ascii_start() {
        [] => refuse("it is empty"),
        [1, 2, 3, 4, b'c', b'X', b'M', ..] => refuse(USE_DUMP),
        [b'<', ..] => xep_0227::read_file(path, collector).map(of_xml),
        [b'[', ..] => prosody::read_groups(path, collector).map(|()| Kind::ProsodyGroups),
        [b'{' | b'%', ..] => ejabberd::read_dump(path, collector).map(|()| Kind::EjabberdDump),
        start if start.starts_with(b"SQLite format 3\0") => {
            let beside = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
            let uploads = Some(options.uploads.clone().unwrap_or_else(|| beside.to_owned()));
            read_database(&mut Sqlite::open(path)?, &Options { uploads, ..options.clone() }, collector)
        }
        _ => refuse(
            "this is no data folder or SQLite file of Prosody, no dump of ejabberd, and no XEP-0227. For a database, \
             give its postgresql:// or mysql:// URL, and not a file of SQL statements",
        ),
    }
}

/// The servers whose databases have no reader, each with a table that only it has.
const REFUSED: &[(&str, &str)] =
    &[("mongoose_cluster_id", "MongooseIM"), ("ofUser", "Openfire"), ("tig_users", "Tigase")];

fn read_database(database: &mut dyn Database, options: &Options, collector: &Collector<'_>) -> Result<Kind> {
    let mut tables = Vec::new();
    database.rows(database.tables_statement(), &mut |row| {
        tables.push(row.get("name").to_owned());
        Ok(())
    })?;
    let has = |table: &str| tables.iter().any(|name| name == table);
    let is_there = |table: &str| tables.iter().any(|name| name.eq_ignore_ascii_case(table));
    let mut refused = REFUSED.iter().find(|(table, _)| is_there(table)).map(|(_, server)| *server);
    if has("users") && has("rosterusers") {
        // Older versions of MongooseIM have only tables with the names of ejabberd's.
        database.rows("SELECT * FROM users LIMIT 1", &mut |row| {
            refused = refused.or(row.columns.iter().any(|it| it == "pass_details").then_some("MongooseIM"));
            Ok(())
        })?;
    }
    if has("prosody") {
        let uploads = options.uploads.as_deref().unwrap_or(Path::new(""));
        prosody::read_database(database, has("prosodyarchive"), uploads, collector).map(|()| Kind::ProsodySql)
    } else if let Some(server) = refused {
        Err(Error::unreadable(
            database.place(),
            format!("this is the database of {server}, which cannot be read"),
        ))
    } else if has("users") && has("rosterusers") {
        ejabberd::read_database(database, &tables, options.domain.as_deref(), collector)
            .map(|()| Kind::EjabberdSql)
    } else {
        Err(Error::unreadable(database.place(), "it has neither the tables of Prosody nor those of ejabberd"))
    }
}
