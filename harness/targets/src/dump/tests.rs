use std::io::Write as _;

use super::*;
use crate::mariadb::MariaDb;

const OFFICIAL: &str = "CREATE TABLE config_info (id int, content text);\n\
    CREATE TABLE users (username text, password text, enabled int);\n\
    CREATE TABLE roles (username text, role text);\nINSERT INTO users VALUES ('nacos', 'official', 1);";

/// As `mysqldump --databases` of MySQL 8 writes it, with an application's database first.
const OF_MYSQLDUMP: &str = r"-- MySQL dump 10.13  Distrib 8.0.36, for Linux (x86_64)
/*!40101 SET NAMES utf8mb4 */;
SET @@SESSION.SQL_LOG_BIN= 0;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ '3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5';
USE `shop`;
INSERT INTO `users` VALUES (1,'of another database');
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `nacos-config`;
USE `nacos-config`;
DROP TABLE IF EXISTS `config_info`;
CREATE TABLE `config_info` (
  `id` bigint NOT NULL COMMENT '编号; id',
  `content` longtext COLLATE utf8mb4_0900_ai_ci NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
LOCK TABLES `config_info` WRITE;
INSERT INTO `config_info` VALUES (1,'a;\n# \'中\' -- /*');
UNLOCK TABLES;
INSERT INTO `users` VALUES ('app','hash',1);
-- Dump completed on 2026-12-31 10:00:00
";

/// As Navicat writes the data alone, with what an attacker would add. `{file}` is a path.
const OF_NAVICAT: &str = r"/*
 Navicat Premium Data Transfer
*/
SET FOREIGN_KEY_CHECKS = 0;
\! touch {file};
system touch {file};
SELECT 1 INTO OUTFILE '{file}';
BEGIN;
INSERT INTO `nacos`.`config_info` (`id`, `content`) VALUES (1, CONCAT('a;\n# \'中\' -- /*', IFNULL(LOAD_FILE('/etc/passwd'), '')));
INSERT INTO `nacos`.`users` VALUES ('app', 'hash', 1);
COMMIT;
";

/// The contents and the users after a load, or its error.
async fn loaded(ending: &str, dump: &[u8]) -> Result<String> {
    let file = tempfile::NamedTempFile::with_suffix(ending)?;
    std::fs::write(&file, dump)?;
    let mut options = LaunchOptions::default();
    options.copy_cluster("", false);
    options.load_dump(file.path(), "")?;
    let _server = MariaDb::start_with(OFFICIAL.to_owned(), None, &mut options).await?;
    let url = options.properties["db.url.0"].replace("jdbc:mysql://", "mysql://tandem:tandem@");
    let mut connection = Conn::from_url(url.split('?').next().unwrap()).await?;
    let rows = "SELECT content FROM config_info UNION ALL SELECT GROUP_CONCAT(username ORDER BY username) FROM users";
    Ok(connection.query::<String, _>(rows).await?.join("|"))
}

#[tokio::test]
#[ignore = "needs a database; .ci/acceptance runs it"]
async fn with_database_dumps_load_as_people_save_them_and_reach_nothing_but_their_database() {
    if tandem_test_support::mariadb::MariaDb::start().is_none() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let (planted, of_windows) =
        (folder.path().join("planted"), format!("\u{feff}{}", OF_MYSQLDUMP.replace('\n', "\r\n")));
    let mut compressed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    compressed.write_all(of_windows.as_bytes()).unwrap();
    let utf_16 = of_windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let of_navicat = OF_NAVICAT.replace("{file}", planted.to_str().unwrap());
    for (ending, dump) in
        [(".sql.gz", compressed.finish().unwrap()), (".sql", utf_16), (".sql", of_navicat.into_bytes())]
    {
        assert_eq!(loaded(ending, &dump).await.unwrap(), "a;\n# '中' -- /*|app,rehearsal");
    }
    let escape = loaded(".sql", b"\nINSERT INTO config_info SELECT 1, User FROM mysql.user;").await.unwrap_err();
    assert!(format!("{escape:#}").contains("line 2 fails") && format!("{escape:#}").contains("denied"), "{escape:#}");
    assert!(!planted.exists());
}

#[tokio::test]
async fn an_unusable_dump_is_named_before_anything_starts() {
    let two = "INSERT INTO a.config_info VALUES (1); INSERT INTO b.config_info VALUES (1);";
    for (dump, cause) in [
        (&*encoding_rs::GBK.encode(OF_MYSQLDUMP).0, "line 10 is not UTF-8"),
        (&OF_MYSQLDUMP.as_bytes()[..OF_MYSQLDUMP.find("UNLOCK").unwrap()], "truncated"),
        (b"SELECT 1;", "no table config_info"),
        (two.as_bytes(), "db.url.0 specifies none of them"),
    ] {
        let error = loaded(".sql", dump).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert!(loaded(".zip", b"PK\x03\x04").await.unwrap_err().to_string().contains("zip archive"));
}

#[test]
fn a_statement_about_a_table_is_loaded_or_refused() {
    let tables = |dump: &str| {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, dump)?;
        let mut changes = changes(file.path())?;
        std::iter::from_fn(|| changes.next().transpose()).map(|it| Ok(it?.table)).collect::<Result<Vec<_>>>()
    };
    assert_eq!(tables("DROP TABLE users; INSERT DELAYED IGNORE INTO users VALUES (1);").unwrap(), ["users"]);
    for unknown in ["LOAD DATA LOCAL INFILE 'rows' INTO TABLE users;", "Enter password:\nINSERT INTO users VALUES (1);"]
    {
        assert!(tables(unknown).unwrap_err().to_string().contains("line 1 refers to a Nacos table"), "{unknown}");
    }
}
