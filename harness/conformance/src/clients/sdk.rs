//! The official clients and the sources of their programs.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use tandem_results::named;

named! {
    /// An official client.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
    pub enum Sdk {
        /// The Java client that uses HTTP
        Java = "java",
        /// The Go SDK that uses HTTP
        Go = "go",
        /// The Python SDK that uses HTTP
        Python = "python",
        /// The Node SDK
        Node = "node",
        /// The Java client 2.x, which uses gRPC
        Java2 = "java2",
        /// The Java client 3.x, which uses gRPC
        Java3 = "java3",
        /// The Go SDK that uses gRPC
        Go2 = "go2",
        /// The Python SDK that uses gRPC
        Python3 = "python3",
    }
}

macro_rules! sources {
    ($($folder:literal: $($file:literal),+);+) => {
        vec![$($(($file, include_str!(concat!("../../../compat/clients/", $folder, "/", $file)).into())),+),+]
    };
}

impl Sdk {
    /// Package and version, as pinned by the lock file.
    pub fn package(self) -> &'static str {
        match self {
            Self::Java => "com.alibaba.nacos:nacos-client 1.4.1",
            Self::Go => "github.com/nacos-group/nacos-sdk-go v1.1.6",
            Self::Python => "nacos-sdk-python 1.0.0",
            Self::Node => "nacos 2.6.3",
            Self::Java2 => "com.alibaba.nacos:nacos-client 2.5.1",
            Self::Java3 => "com.alibaba.nacos:nacos-client 3.1.1",
            Self::Go2 => "github.com/nacos-group/nacos-sdk-go/v2 v2.3.5",
            Self::Python3 => "nacos-sdk-python 3.2.0",
        }
    }

    /// Whether the client speaks gRPC, which nodes before 2.0 do not understand.
    pub fn speaks_grpc(self) -> bool {
        matches!(self, Self::Java2 | Self::Java3 | Self::Go2 | Self::Python3)
    }

    /// The period of the timer at which the client subscribes anew, if it does not do so as soon as it has reconnected.
    pub fn redo_period(self) -> Duration {
        if self == Self::Python3 { Duration::from_secs(30) } else { Duration::ZERO }
    }

    /// Why the client listens for no UDP pushes. `None` if it does.
    pub(crate) fn without_push(self) -> Option<&'static str> {
        match self {
            Self::Python => Some("this client does not receive pushes; it polls"),
            it if it.speaks_grpc() => Some("this client is notified over its connection"),
            _ => None,
        }
    }

    /// Names and contents of the program's source and of the files that pin its packages.
    pub(super) fn sources(self) -> Vec<(&'static str, Cow<'static, str>)> {
        match self {
            Self::Java => sources!("java": "Client.java", "pom.xml", "jars.sha256"),
            Self::Java2 => sources!("java": "Client.java"; "java2": "pom.xml", "jars.sha256"),
            Self::Java3 => sources!("java": "Client.java"; "java3": "pom.xml", "jars.sha256"),
            Self::Go => sources!("go": "main.go", "go.mod", "go.sum"),
            Self::Go2 => {
                let mut sources: Vec<(_, Cow<'static, str>)> = sources!("go": "main.go"; "go2": "go.mod", "go.sum");
                if let Some((_, program)) = sources.first_mut() {
                    let renamed = program.replace("nacos-sdk-go/", "nacos-sdk-go/v2/");
                    let lines = renamed.lines().filter(|line| !line.trim_start().starts_with("CustomLogger:"));
                    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
                    let text = text.replace("model.SubscribeService", "model.Instance");
                    // An update in this generation also says whether the instance is healthy.
                    *program = text.replace("Weight: 5, Enable: true", "Weight: 5, Enable: true, Healthy: true").into();
                }
                sources
            }
            Self::Python => sources!("python": "client.py", "requirements.txt"),
            Self::Python3 => sources!("python3": "client.py", "requirements.txt"),
            Self::Node => sources!("node": "client.js", "package.json", "package-lock.json"),
        }
    }

    /// Area of the client's verdicts.
    pub(super) fn area(self) -> String {
        format!("{}{self}", tandem_results::cases::PROGRAM)
    }
}

impl fmt::Display for Sdk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
