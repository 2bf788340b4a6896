//! Recognises the kind of a source, and calls its reader.

use crate::collector::ImportCollector;
use crate::error::{MigrationError, Result};
use crate::history::GROUPS_FILE;
use crate::limits::STABLE_FILE_AGE;
use crate::sql::{SourceDatabase, SqliteSource};
use crate::{ImportHistory, ImportSpool, MigrationReport, ejabberd, prosody, xep_0227};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use stentor_transfer::NOT_EXPORTED;

/// The data of a server.
pub enum ImportSource {
    /// A file or a folder.
    Path(PathBuf),
    /// A database.
    Database(Box<dyn SourceDatabase>),
}

/// The options of an import, for information that is not in the sources.
#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// The folder of the old server's uploaded files.
    pub uploads: Option<PathBuf>,
    /// The domain of the accounts, for the schema of ejabberd that does not store it.
    pub domain: Option<String>,
}

/// The kinds of sources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceFormat {
    ProsodyFolder,
    ProsodySql,
    ProsodyGroups,
    EjabberdDump,
    EjabberdSql,
    Xep0227,
    Export,
}

impl SourceFormat {
    /// The name by which a second run recognises a source. A server's own data is always complete, so a copy will do.
    /// XML may have any part of a domain, so there the path counts. Owners store a hash of these names.
    fn origin(self, path: &Path) -> String {
        match self {
            Self::ProsodyFolder => "prosody-folder".to_owned(),
            Self::ProsodySql => "prosody-sql".to_owned(),
            Self::ProsodyGroups => GROUPS_FILE.to_owned(),
            Self::EjabberdDump => "ejabberd-dump".to_owned(),
            Self::EjabberdSql => "ejabberd-sql".to_owned(),
            Self::Xep0227 | Self::Export => path.display().to_string(),
        }
    }

    /// Its name, and the data that it never holds.
    fn description(self) -> String {
        let text = match self {
            Self::ProsodyFolder => {
                "Prosody's data folder. It does not contain LDAP passwords, stores that use SQL, \
                 or the groups of mod_groups (pass their file as another source)."
            }
            Self::ProsodySql => {
                "Prosody's database. It does not contain LDAP passwords, the groups of mod_groups \
                 (pass their file as another source), or uploaded files (pass the data folder \
                 with --uploads)."
            }
            Self::ProsodyGroups => "Prosody's groups file. It contains only groups.",
            Self::EjabberdDump => {
                "ejabberd's dump. It does not contain the data of modules that use SQL, temporary \
                 rooms, or uploaded files (pass the docroot with --uploads)."
            }
            Self::EjabberdSql => {
                "ejabberd's database. It does not contain the data of modules that use Mnesia, \
                 temporary rooms, or uploaded files (pass the docroot with --uploads)."
            }
            Self::Xep0227 => {
                "XEP-0227. It does not contain rooms, PubSub nodes, push registrations, shared \
                 groups or files. ejabberd's export also lacks archives, OMEMO keys and all other \
                 PEP nodes. Prosody's export also lacks block lists and offline messages."
            }
            Self::Export => return format!("an export of Stentor. It does not contain {NOT_EXPORTED}."),
        };
        text.to_owned()
    }
}

/// Reads all sources into one spool. With `import_history`, it skips the archived messages that the server has.
/// `progress` gets the number of records so far.
///
/// # Errors
/// A source is of an unknown kind, truncated, damaged or empty, or cannot be read. The damaged files of a folder are no
/// error here, so that one run finds all of them: call [`MigrationReport::check_damage`].
pub fn read(
    sources: Vec<ImportSource>,
    options: &ImportOptions,
    import_history: Option<&dyn ImportHistory>,
    progress: &dyn Fn(u64),
) -> Result<(ImportSpool, MigrationReport)> {
    let mut collector = ImportCollector::new(progress, import_history)?;
    // With several sources, each has only a part of an account.
    if sources.len() == 1 {
        collector.stable_before = SystemTime::now().checked_sub(STABLE_FILE_AGE);
    }
    let mut has_files = false;
    let mut is_ejabberd = false;
    let mut origin = BTreeSet::new();
    for source in sources {
        let before = collector.spool.added();
        let path = if let ImportSource::Path(path) = &source { path.canonicalize().ok() } else { None };
        let (source_name, source_format) = match source {
            ImportSource::Path(path) => (path.display().to_string(), read_path(&path, options, &collector)?),
            ImportSource::Database(mut database) => {
                (database.display_name(), read_database(&mut *database, options, &collector)?)
            }
        };
        if collector.spool.added() == before {
            collector.report.borrow().check_damage()?;
            let hint = match source_format {
                SourceFormat::EjabberdDump => ". If ejabberd uses SQL, pass its database URL instead",
                SourceFormat::ProsodyGroups => ". Pass a groups file after the source that has its accounts",
                _ => "",
            };
            return Err(MigrationError::unreadable(
                source_name,
                format!("it is empty: it has no account, room or node{hint}"),
            ));
        }
        origin.insert(source_format.origin(&path.unwrap_or_default()));
        collector.spool.is_whole_server |= !matches!(
            source_format,
            SourceFormat::Xep0227 | SourceFormat::Export | SourceFormat::ProsodyGroups
        );
        has_files |= matches!(source_format, SourceFormat::ProsodyFolder | SourceFormat::ProsodySql);
        is_ejabberd |= matches!(source_format, SourceFormat::EjabberdDump | SourceFormat::EjabberdSql);
        collector.report.borrow_mut().sources.push(format!("{source_name}: {}", source_format.description()));
    }
    if is_ejabberd {
        ejabberd::keep_photos_public(&collector)?;
    }
    if !has_files && let Some(folder) = options.uploads.as_deref() {
        if prosody::is_data_folder(folder)? {
            prosody::read_uploads(folder, &collector)?;
        } else {
            ejabberd::read_uploads(folder, &collector)?;
        }
    }
    collector.finish(&origin)
}

/// The paths in a folder, in the order of their names.
pub(crate) fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let paths =
        std::fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.map_err(MigrationError::for_file(folder))?;
    paths.sort_unstable_by(|one, other| one.as_os_str().cmp(other.as_os_str()));
    Ok(paths)
}

const USE_DUMP: &str = "this is Mnesia's binary format. Run `ejabberdctl dump FILE`, and import that file";

fn read_path(path: &Path, options: &ImportOptions, collector: &ImportCollector<'_>) -> Result<SourceFormat> {
    let of_xml = |is_export| if is_export { SourceFormat::Export } else { SourceFormat::Xep0227 };
    if path.is_dir() {
        if path.join("schema.DAT").exists() {
            return Err(MigrationError::unreadable(path.display(), USE_DUMP));
        } else if !prosody::is_data_folder(path)? {
            return xep_0227::read_folder(path, collector).map(of_xml);
        } else if path.join("prosody.sqlite").exists() {
            collector.report_omitted(
                path.join("prosody.sqlite").display(),
                "a database in the folder: name it as a source too",
            )?;
        }
        prosody::read_folder(path, options.uploads.as_deref().unwrap_or(path), collector)?;
        return Ok(SourceFormat::ProsodyFolder);
    }
    let mut start = Vec::new();
    File::open(path)
        .and_then(|file| file.take(512).read_to_end(&mut start))
        .map_err(MigrationError::for_file(path))?;
    let refuse = |reason: &str| Err(MigrationError::unreadable(path.display(), reason));
    match start.trim_prefix("\u{feff}".as_bytes()).trim_ascii_start() {
        [] => refuse("it is empty"),
        [1, 2, 3, 4, b'c', b'X', b'M', ..] => refuse(USE_DUMP),
        [b'P', b'K', 3, 4, ..] => refuse("this is a ZIP archive. Unpack it, and import its folder"),
        [b'<', ..] => xep_0227::read_file(path, collector).map(of_xml),
        [b'[', ..] => prosody::read_groups(path, collector).map(|()| SourceFormat::ProsodyGroups),
        start if start.starts_with(br#"{"stentor_export":"#) => {
            refuse("this is a backup of Stentor. Load it with `stentor restore FILE`")
        }
        [b'{' | b'%', ..] => ejabberd::read_dump(path, collector).map(|()| SourceFormat::EjabberdDump),
        start if start.starts_with(b"SQLite format 3\0") => {
            let beside = path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."));
            let uploads = Some(options.uploads.clone().unwrap_or_else(|| beside.to_owned()));
            read_database(
                &mut SqliteSource::open(path)?,
                &ImportOptions { uploads, ..options.clone() },
                collector,
            )
        }
        _ => refuse(
            "this is not a Prosody data folder or SQLite file, an ejabberd dump, or a XEP-0227 \
             export. For a database, pass its postgresql:// or mysql:// URL, not a file of SQL \
             statements",
        ),
    }
}

/// The servers whose databases have no reader, each with a table that only it has.
const UNSUPPORTED_SERVERS: &[(&str, &str)] =
    &[("mongoose_cluster_id", "MongooseIM"), ("ofUser", "Openfire"), ("tig_users", "Tigase")];

fn read_database(
    database: &mut dyn SourceDatabase,
    options: &ImportOptions,
    collector: &ImportCollector<'_>,
) -> Result<SourceFormat> {
    let mut tables = Vec::new();
    database.for_each_row(database.tables_statement(), &mut |row| {
        tables.push(row.get("name").to_owned());
        Ok(())
    })?;
    let has = |table: &str| tables.iter().any(|name| name == table);
    let is_there = |table: &str| tables.iter().any(|name| name.eq_ignore_ascii_case(table));
    let mut refused =
        UNSUPPORTED_SERVERS.iter().find(|(table, _)| is_there(table)).map(|(_, server)| *server);
    if has("users") && has("rosterusers") {
        // Older versions of MongooseIM have only tables with the names of ejabberd's.
        database.for_each_row("SELECT * FROM users LIMIT 1", &mut |row| {
            refused =
                refused.or(row.columns.iter().any(|column| column == "pass_details").then_some("MongooseIM"));
            Ok(())
        })?;
    }
    if has("prosody") {
        let uploads = options.uploads.as_deref().unwrap_or(Path::new(""));
        prosody::read_database(database, has("prosodyarchive"), uploads, collector)
            .map(|()| SourceFormat::ProsodySql)
    } else if let Some(server) = refused {
        Err(MigrationError::unreadable(
            database.display_name(),
            format!(
                "this is the database of {server}, which cannot be read. Export XEP-0227 from that \
             server, and import the export"
            ),
        ))
    } else if has("users") && has("rosterusers") {
        ejabberd::read_database(database, &tables, options.domain.as_deref(), collector)
            .map(|()| SourceFormat::EjabberdSql)
    } else {
        Err(MigrationError::unreadable(
            database.display_name(),
            "it has neither Prosody's nor ejabberd's tables; check the database name",
        ))
    }
}
