//! The routes of the AI registries. The registries check the permission for each entry.

use crate::handlers::ai::{agents, library, mcp_servers};
use crate::route::{Endpoints, Family, Resource, Route};

const PROMPT: &str = "/v3/admin/ai/prompt";
const PROMPT_DRAFT: &str = "/v3/admin/ai/prompt/draft";
const SKILL_UPLOAD: &str = "/v3/admin/ai/skills/upload";
const AGENT_SPEC_UPLOAD: &str = "/v3/admin/ai/agentspecs/upload";

/// The paths that take templates and archives, which exceed the limits of other forms.
pub(super) const TAKING_CONTENTS: [&str; 4] = [PROMPT, PROMPT_DRAFT, SKILL_UPLOAD, AGENT_SPEC_UPLOAD];

/// An operation that prompts, skills and agent specifications all have, with its path below theirs.
macro_rules! of_every_kind {
    ($function:path: $method:literal $($path:literal),+) => {
        operation!($function: $(
            V3 $method concat!("/v3/admin/ai/prompt", $path),
            V3 $method concat!("/v3/admin/ai/skills", $path),
            V3 $method concat!("/v3/admin/ai/agentspecs", $path)
        ),+)
    };
}

pub(super) fn all() -> Vec<Route> {
    let reads = reads().into_iter().map(|endpoints| endpoints.reads(Resource::FoundConfigs));
    let writes = writes().into_iter().map(|endpoints| endpoints.writes(Resource::FoundConfigs));
    Family::Config.of(reads.chain(writes))
}

fn reads() -> Vec<Endpoints> {
    vec![
        operation!(mcp_servers::list: V3 "GET" "/v3/admin/ai/mcp/list"),
        operation!(mcp_servers::detail: V3 "GET" "/v3/admin/ai/mcp"),
        operation!(agents::list: V3 "GET" "/v3/admin/ai/a2a/list"),
        operation!(agents::versions: V3 "GET" "/v3/admin/ai/a2a/version/list"),
        operation!(agents::card: V3 "GET" "/v3/admin/ai/a2a"),
        operation!(library::serve:
            V3Client "GET" "/v3/client/ai/prompt", V3Client "GET" "/v3/client/ai/skills",
            V3Client "GET" "/v3/client/ai/agentspecs"),
        operation!(library::skill_info: V3Client "GET" "/v3/client/ai/skills/info"),
        of_every_kind!(library::list: "GET" "/list"),
        of_every_kind!(library::content: "GET" "/version"),
        operation!(library::detail:
            V3 "GET" "/v3/admin/ai/prompt/governance", V3 "GET" "/v3/admin/ai/skills", V3 "GET" "/v3/admin/ai/agentspecs"),
        operation!(library::versions: V3 "GET" "/v3/admin/ai/prompt/versions"),
        operation!(library::download: V3 "GET" "/v3/admin/ai/skills/version/download"),
    ]
}

fn writes() -> Vec<Endpoints> {
    vec![
        operation!(mcp_servers::create: V3 "POST" "/v3/admin/ai/mcp"),
        operation!(mcp_servers::update: V3 "PUT" "/v3/admin/ai/mcp"),
        operation!(mcp_servers::delete: V3 "DELETE" "/v3/admin/ai/mcp"),
        operation!(agents::register: V3 "POST" "/v3/admin/ai/a2a"),
        operation!(agents::update: V3 "PUT" "/v3/admin/ai/a2a"),
        operation!(agents::delete: V3 "DELETE" "/v3/admin/ai/a2a"),
        of_every_kind!(library::delete: "DELETE" ""),
        of_every_kind!(library::delete_draft: "DELETE" "/draft"),
        of_every_kind!(library::submit: "POST" "/submit"),
        of_every_kind!(library::publish: "POST" "/publish", "/force-publish"),
        of_every_kind!(library::set_online: "POST" "/online", "/offline"),
        of_every_kind!(library::set_labels: "PUT" "/labels"),
        of_every_kind!(library::set_tags: "PUT" "/biz-tags"),
        of_every_kind!(library::set_scope: "PUT" "/scope"),
        operation!(library::publish_prompt: V3 "POST" PROMPT),
        operation!(library::create_prompt: V3 "POST" PROMPT_DRAFT),
        operation!(library::update_prompt: V3 "PUT" PROMPT_DRAFT),
        operation!(library::describe: V3 "PUT" "/v3/admin/ai/prompt/description"),
        operation!(library::upload: V3 "POST" SKILL_UPLOAD, V3 "POST" AGENT_SPEC_UPLOAD),
    ]
}
