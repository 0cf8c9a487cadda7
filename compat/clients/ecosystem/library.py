"""nacos-cli and the Python SDK 3.x: prompts, skills and agent specifications, with a login. Each step goes to another node.

Neither can write a prompt, set a label or delete an entry, so those requests are this program's own.

usage: NACOS_CLI=PROGRAM library.py HOST:PORT,...
"""

import asyncio
import io
import itertools
import json
import os
import subprocess
import sys
import urllib.parse
import urllib.request
import zipfile
from functools import partial
from pathlib import Path
from typing import Any

from registries import soon
from v2.nacos import ClientConfigBuilder
from v2.nacos.ai.model import ai_param
from v2.nacos.ai.nacos_ai_service import NacosAIService

NODES = sys.argv[1].split(",")
TURNS = itertools.cycle(NODES)
USER = "nacos"
SKILL = {
    "SKILL.md": "---\nname: pdf\ndescription: 读取 PDF\n---\nRead it.\n".encode(),
    "scripts/run.sh": b"echo one\r\n",
    "assets/logo.bin": bytes(range(256)) * 12_000,
}
SPEC = {
    "manifest.json": json.dumps({"description": "Works", "worker": {"suggested_name": "worker"}}, indent=2).encode(),
    "config/SOUL.md": b"Be kind.\n",
    "logo.bin": bytes(range(256)),
}


def cli(*words: str) -> str:
    """What a command prints, or `failed`."""
    host, port = next(TURNS).split(":")
    command = [os.environ["NACOS_CLI"], "--host", host, "--port", port, "-u", USER, "-p", USER, *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False, stdin=subprocess.DEVNULL)
    print(*words, done.stdout, done.stderr)
    return done.stdout if done.returncode == 0 else "failed"


def post(method: str, path: str, **params: str) -> Any:
    request = urllib.request.Request(
        f"http://{next(TURNS)}/nacos/v3{path}", urllib.parse.urlencode(params).encode(), method=method
    )
    with urllib.request.urlopen(request, timeout=20) as response:
        return json.load(response)


def admin(method: str, path: str, **params: str) -> None:
    token = post("POST", "/auth/user/login", username=USER, password=USER)["accessToken"]
    post(method, f"/admin/ai/{path}?accessToken={token}", **params)


def folder(name: str, files: dict[str, bytes]) -> str:
    for path, content in files.items():
        (Path.home() / name / path).parent.mkdir(parents=True, exist_ok=True)
        (Path.home() / name / path).write_bytes(content)
    return str(Path.home() / name)


async def does(*words: str) -> None:
    if cli(*words) == "failed":
        sys.exit(f"FAILED: nacos-cli {words[0]}")
    print(f"ok: nacos-cli {words[0]}")


async def says(part: str, *words: str) -> bool:
    return part in cli(*words)


async def gets(kind: str, name: str, wanted: dict[str, bytes], *flags: str) -> bool:
    into = Path.home() / os.urandom(4).hex()
    cli(f"{kind}-get", name, "-o", str(into), *flags)
    files = [it for it in (into / name).rglob("*") if it.is_file()]
    return wanted == {str(it.relative_to(into / name)): it.read_bytes() for it in files}


async def release(kind: str, name: str, files: dict[str, bytes], version: str) -> None:
    await does(f"{kind}-upload", folder(name, files))
    await soon(f"the {kind} is a draft", True, partial(says, '"status": "draft"', f"{kind}-describe", name, "--output", "json"))
    await does(f"{kind}-review", name)
    await does(f"{kind}-release", name, "--version", version)
    await soon("it is listed", True, partial(says, name, f"{kind}-list", "--name", name))
    await soon("and comes back whole", True, partial(gets, kind, name, files))


async def with_cli() -> None:
    await does("config-set", "app.yaml", "G", "-f", folder("config", {"app.yaml": b"a: 1"}) + "/app.yaml")
    await soon("config-get", True, partial(says, "a: 1", "config-get", "app.yaml", "G"))
    await soon("config-list", True, partial(says, "app.yaml", "config-list"))
    await release("agentspec", "worker", SPEC, "0.0.1")
    next_manifest = SPEC["manifest.json"].replace(b"Works", b"Works more")
    await release("agentspec", "worker", {**SPEC, "manifest.json": next_manifest}, "0.0.2")
    await release("skill", "pdf", SKILL, "0.0.1")
    await release("skill", "pdf", {**SKILL, "scripts/run.sh": b"echo two\n"}, "0.0.2")
    admin("PUT", "skills/labels", skillName="pdf", labels='{"stable":"0.0.1"}')
    await soon("a label has the earlier version", True, partial(gets, "skill", "pdf", SKILL, "--label", "stable"))
    for command, wanted in (("skill-offline", {}), ("skill-online", SKILL)):
        await does(command, "pdf", "--version", "0.0.1")
        await soon("clients follow", True, partial(gets, "skill", "pdf", wanted, "--version", "0.0.1"))
    for command, flag, value in (("skill-tags", "--tags", "retail"), ("skill-scope", "--scope", "PRIVATE")):
        await does(command, "pdf", flag, value)
        await soon("it is shown", True, partial(says, value, "skill-describe", "pdf"))
    await release("skill", "brief", {"SKILL.md": b"---\nname: brief\ndescription: Brief\n---\nGo.\n"}, "0.0.1")
    admin("DELETE", "skills", skillName="brief")
    await soon("a deleted skill is gone", True, partial(says, "failed", "skill-describe", "brief"))


async def prompt(client: NacosAIService, **choice: str) -> str:
    return (await client.get_prompt(ai_param.GetPromptParam(prompt_key="greeting", **choice))).template


async def has_logo(client: NacosAIService) -> bool:
    packed = await client.download_skill_zip(ai_param.DownloadSkillParam(skill_name="pdf"))
    return zipfile.ZipFile(io.BytesIO(packed)).read("pdf/assets/logo.bin") == SKILL["assets/logo.bin"]


async def with_sdk() -> None:
    configs = [ClientConfigBuilder().server_address(it).username(USER).password(USER).build() for it in NODES]
    clients = [await NacosAIService.create_ai_service(it) for it in configs]
    heard: list[str] = []

    async def hear(_: str, changed: Any) -> None:
        heard.append(changed.version)

    async def has_heard() -> bool:
        return "1.1.0" in heard

    admin("POST", "prompt", promptKey="greeting", version="1.0.0", template="Hello {{name}}")
    await soon("the SDK reads a prompt", "Hello {{name}}", partial(prompt, clients[0]))
    await clients[0].subscribe_prompt(ai_param.SubscribePromptParam(prompt_key="greeting", subscribe_callback=hear))
    variables = '[{"name":"name","defaultValue":"Ann"}]'
    admin("POST", "prompt", promptKey="greeting", version="1.1.0", template="Hi {{name}}", variables=variables)
    admin("PUT", "prompt/labels", promptKey="greeting", labels='{"stable":"1.0.0"}')
    await soon("its subscription hears of the next version", True, has_heard)
    for client in clients:
        await soon("a client reads the latest version", "Hi {{name}}", partial(prompt, client))
        await soon("one by its number", "Hello {{name}}", partial(prompt, client, version="1.0.0"))
        await soon("one by its label", "Hello {{name}}", partial(prompt, client, label="stable"))
        await soon("and a skill", True, partial(has_logo, client))
        await client.shutdown()


if __name__ == "__main__":
    asyncio.run(with_cli())
    asyncio.run(with_sdk())
