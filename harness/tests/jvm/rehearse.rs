//! `tandem rehearse` reaches no address of the operator's. `.ci/nightly rehearse` runs this, and whole rehearsals.

use std::io::{BufRead as _, BufReader, ErrorKind};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use tandem_test_support::process::{Process, Signal, send_signal};

#[test]
#[ignore = "takes minutes"]
fn no_address_from_the_settings_gets_a_connection() {
    let (listener, folder) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let (address, place) = (listener.local_addr().unwrap(), folder.path().join("untouched"));
    let settings = format!(
        "spring.sql.init.platform=mysql\ndb.url.0=jdbc:mysql://{address}/nacos\ndb.url.1=jdbc:mysql://{address}/nacos\ndb.num=2\n\
         db.pool.config.jdbcUrl=jdbc:mysql://{address}/nacos\nnacos.member.list={address}\nnacos.core.member.lookup.type=address-server\n\
         address.server.domain=127.0.0.1\naddress.server.port={}\nnacos.core.auth.enabled=true\nnacos.core.auth.system.type=ldap\n\
         nacos.core.auth.ldap.url=ldap://{address}\nmanagement.metrics.export.influx.enabled=true\n\
         management.metrics.export.influx.uri=http://{address}\nserver.tomcat.basedir={1}\ntandem.audit.dir={1}\n",
        address.port(),
        place.display()
    );
    std::fs::write(folder.path().join("application.properties"), settings).unwrap();
    std::fs::write(folder.path().join("cluster.conf"), address.to_string()).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tandem"));
    command
        .args(["rehearse", "--nacos", "2.3.2", "--conf", ".", "--without-ldap-and-tls"])
        .current_dir(&folder)
        .stderr(Stdio::piped());
    let mut rehearsal = Process(command.spawn().unwrap());
    let mut said = String::new();
    for line in BufReader::new(rehearsal.0.stderr.take().unwrap()).lines().map(Result::unwrap) {
        if line.starts_with("node 0 is tandem: all nodes serve the same") {
            send_signal(rehearsal.0.id(), Signal::INT);
        }
        said += &(line + "\n");
    }
    assert!(said.contains("node 0 is tandem") && rehearsal.0.wait().unwrap().code() == Some(2), "{said}");
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    assert!(!place.exists());
}
