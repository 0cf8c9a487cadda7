"""The Python SDK 3.x: at each node a client releases and serves an MCP server and an agent, and all others find them.

usage: registries.py HOST:PORT,...
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from functools import partial

from a2a.types import AgentCapabilities, AgentCard
from v2.nacos import ClientConfigBuilder, NacosException
from v2.nacos.ai.model import ai_param
from v2.nacos.ai.model.mcp import mcp
from v2.nacos.ai.model.mcp.registry import ServerVersionDetail
from v2.nacos.ai.nacos_ai_service import NacosAIService

ADDRESS = "10.9.0.1"
PORT = 8080
ATTEMPTS = 200
PAUSE_S = 0.1


async def soon(what: str, wanted: object, call: Callable[[], Awaitable[object]]) -> None:
    """Repeats a call, because servers show a change some time after they have acknowledged it."""
    for _ in range(ATTEMPTS):
        try:
            seen = await call()
        except NacosException as error:
            seen = error
        if seen == wanted:
            print(f"ok: {what}")
            return
        await asyncio.sleep(PAUSE_S)
    sys.exit(f"FAILED: {what}: {seen}, expected {wanted}")


async def release(client: NacosAIService, name: str) -> None:
    server = mcp.McpServerBasicInfo(
        name=name,
        protocol="mcp-sse",
        versionDetail=ServerVersionDetail(version="1"),
        remoteServerConfig=mcp.McpServerRemoteServiceConfig(exportPath="/sse"),
    )
    tools = mcp.McpToolSpecification(tools=[mcp.McpTool(name="forecast", inputSchema={"type": "object"})])
    await client.release_mcp_server(ai_param.ReleaseMcpServerParam(server_spec=server, tool_spec=tools))
    card = AgentCard(
        name=name,
        version="1",
        description="Plans",
        url="http://agent.test",
        capabilities=AgentCapabilities(),
        default_input_modes=[],
        default_output_modes=[],
        skills=[],
    )
    await client.release_agent_card(ai_param.ReleaseAgentCardParam(agent_card=card))


async def serve(client: NacosAIService, name: str) -> None:
    await client.register_mcp_server_endpoint(
        ai_param.RegisterMcpServerEndpointParam(mcp_name=name, version="1", address=ADDRESS, port=PORT)
    )
    await client.register_agent_endpoint(
        ai_param.RegisterAgentEndpointParam(agent_name=name, version="1", address=ADDRESS, port=PORT)
    )


async def find(client: NacosAIService, name: str) -> list[object]:
    server = await client.get_mcp_server(ai_param.GetMcpServerParam(mcp_name=name))
    card = await client.get_agent_card(ai_param.GetAgentCardParam(agent_name=name))
    return [server.toolSpec.tools[0].name, [it.address for it in server.backendEndpoints], card.url]


async def main(nodes: list[str]) -> None:
    clients = [await NacosAIService.create_ai_service(ClientConfigBuilder().server_address(it).build()) for it in nodes]
    for number, owner in enumerate(clients):
        name = f"cart-{number}"
        await release(owner, name)
        await soon(
            f"{nodes[number]} takes a server and an agent with their endpoints", None, partial(serve, owner, name)
        )
        for client in clients:
            await soon(
                "a client finds both", ["forecast", [ADDRESS], f"http://{ADDRESS}:{PORT}"], partial(find, client, name)
            )
    for client in clients:
        await client.shutdown()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1].split(",")))
