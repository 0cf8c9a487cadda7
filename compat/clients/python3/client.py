"""The script of ../README.md on the official Python SDK of the gRPC generation."""

import asyncio
import json
import os
import sys
import time

from v2.nacos import (
    ClientConfigBuilder,
    ConfigParam,
    DeregisterInstanceParam,
    ListInstanceParam,
    ListServiceParam,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)

CHANGE_LIMIT_S = 25
WATCH_S = 20
# Past the query that follows a subscription.
SETTLE_S = 1.5
# Bytes of metadata.
LARGE = 100_000
CONTENTS = ["rev: 1\nnote: naïve & 北=京+%\n", "rev: 2\n"]
BEGAN = time.monotonic()


def now():
    return int((time.monotonic() - BEGAN) * 1000)


def metadata(rev, **more):
    return {
        "rev": rev,
        "preserved.heart.beat.interval": "1000",
        "preserved.heart.beat.timeout": "11000",
        "preserved.ip.delete.timeout": "12000",
        **more,
    }


FIRST = dict(ip="127.0.0.21", port=7001, cluster_name="east")
SECOND = dict(ip="127.0.0.22", port=7002, cluster_name="west")
NOTE = {"note": "naïve & 北=京"}


def plain(hosts):
    """Instances in one order, under the names that all programs use."""
    names = {"id": "instanceId", "cluster": "clusterName", "service": "serviceName"}
    keys = ("ip", "port", "weight", "healthy", "enabled", "ephemeral", "metadata")
    out = [
        {**{key: getattr(host, key) for key in keys}, **{key: getattr(host, name) for key, name in names.items()}}
        for host in hosts
    ]
    return sorted(out, key=lambda host: host["port"])


class Failed(Exception):
    """A step that saw what it should not."""

    def __init__(self, detail, saw=None):
        super().__init__(detail)
        self.saw = saw


class Client:
    def __init__(self, args):
        self.args = args
        self.names = dict(service_name=args["--service"], group_name=args["--group"])
        self.failed = False
        self.states = []  # what the subscription has told over time

    async def run(self):
        if not await self.step("connect", self.connect):
            return
        await self.step("subscribe", self.subscribe)
        await asyncio.sleep(SETTLE_S)
        registering = now()
        if not await self.step("register", self.register):
            return
        await self.change("appear", registering, lambda hosts: len(hosts) == 2)
        await self.step("list", lambda: self.listed(self.subscriber, 2))
        await self.step("list-at-writer", lambda: eventually(lambda: self.listed(self.writer, 2)))
        await self.step("select-cluster", lambda: self.listed(self.subscriber, 1, clusters=["east"], healthy_only=True))
        await self.step("select-healthy", lambda: self.listed(self.subscriber, 2, healthy_only=True))
        report({"step": "select-one", "skip": "this SDK has no such call"})
        await self.step("services", self.services)
        await self.step("beats", self.beats)
        updating = now()
        await self.step("update", lambda: self.put(self.writer, FIRST, 5, metadata("2", **NOTE)))
        await self.change(
            "updated",
            updating,
            lambda hosts: any(it["weight"] == 5 and it["metadata"].get("rev") == "2" for it in hosts),
        )
        leaving = now()
        await self.step("deregister", lambda: self.remove(self.writer, FIRST))
        await self.change("gone", leaving, lambda hosts: [it["port"] for it in hosts] == [7002])
        await self.step("leave", self.leave)
        await self.step("large", self.large)
        await self.step("config-publish", self.configure)
        await self.step("config-read", lambda: eventually(lambda: self.read(CONTENTS[0])))
        await self.step("config-listen", self.listen)
        await self.step("config-remove", self.remove_config)

    async def follow(self) -> None:
        """Subscribes, and shows the list that the SDK holds when standard input ends."""

        async def subscribe() -> None:
            self.subscriber = await self.client("subscriber", self.args["--follow"])
            await self.listen_to_service()

        async def held() -> list[dict]:
            await asyncio.to_thread(sys.stdin.read)
            return plain(await self.subscriber.list_instances(ListInstanceParam(**self.names, healthy_only=None)))

        if await self.step("subscribe", subscribe):
            await self.change("appear", 0, bool)
            await self.step("held", held)

    # === the parts of the script ===

    def settings(self, name, address):
        builder = ClientConfigBuilder().server_address(address).namespace_id(self.args["--namespace"])
        if "--user" in self.args:
            builder = builder.username(self.args["--user"]).password(self.args["--password"])
        return builder.log_level("ERROR").log_dir(name + "/log").cache_dir(name + "/cache").build()

    async def client(self, name, address):
        return await NacosNamingService.create_naming_service(self.settings(name, address))

    async def connect(self):
        self.writer = await self.client("writer", self.args["--write"])
        # From 2.0 on, a client has one instance in a service.
        self.other = await self.client("other", self.args["--write"])
        self.subscriber = await self.client("subscriber", self.args["--subscribe"])

    async def subscribe(self):
        await self.listen_to_service()
        return await self.listed(self.subscriber, 0)

    async def listen_to_service(self) -> None:
        async def told(instances):
            self.states.append((now(), plain(instances)))

        self.subscription = SubscribeServiceParam(**self.names, subscribe_callback=told)
        await self.subscriber.subscribe(self.subscription)

    async def register(self):
        await self.put(self.writer, FIRST, 2, metadata("1", **NOTE))
        await self.put(self.other, SECOND, 1, metadata("1"))

    async def put(self, client, it, weight, data, **names):
        asked = RegisterInstanceParam(**{**self.names, **names}, **it, weight=weight, metadata=data)
        if not await client.register_instance(asked):
            raise Failed("the server did not answer ok")

    async def remove(self, client, it, **names):
        if not await client.deregister_instance(DeregisterInstanceParam(**{**self.names, **names}, **it)):
            raise Failed("the server did not answer ok")

    async def listed(self, client, wanted, healthy_only=None, **more):
        asked = ListInstanceParam(**self.names, healthy_only=healthy_only, subscribe=False, **more)
        found = plain(await client.list_instances(asked))
        if len(found) != wanted:
            raise Failed(f"{len(found)} instances instead of {wanted}", found)
        return found

    async def services(self):
        asked = ListServiceParam(namespace_id=self.args["--namespace"], group_name=self.args["--group"])
        found = await self.subscriber.list_services(asked)
        saw = {"count": found.count, "names": found.services}
        if found.services != [self.args["--service"]]:
            raise Failed("other services than the one registered", saw)
        return saw

    async def beats(self):
        """Both instances are there and healthy for longer than they would be without heartbeats."""
        end = time.monotonic() + WATCH_S
        while time.monotonic() < end:
            await self.listed(self.subscriber, 2, healthy_only=True)
            await asyncio.sleep(0.5)
        return "both healthy at every look"

    async def leave(self):
        await self.subscriber.unsubscribe(self.subscription)
        await self.remove(self.other, SECOND)
        return await eventually(lambda: self.listed(self.subscriber, 0))

    async def large(self):
        """An instance with much metadata, in a service that another node is responsible for, is whole at every node."""
        name, it, value = {"service_name": self.args["--large"]}, dict(ip="127.0.0.24", port=7004), "x" * LARGE
        await self.put(self.writer, it, 1, {"large": value}, **name)
        for number, node in enumerate(self.args["--nodes"].split(",")):
            reader = await self.client(f"reader{number}", node)

            async def whole():
                asked = ListInstanceParam(**{**self.names, **name}, healthy_only=None, subscribe=False)
                found = await reader.list_instances(asked)
                if [host.metadata.get("large") for host in found] != [value]:
                    raise Failed(f"{len(found)} instances at {node}")

            await eventually(whole)
        await self.remove(self.writer, it, **name)
        return "whole at every node"

    async def configure(self):
        service = NacosConfigService.create_config_service
        self.publisher = await service(self.settings("config-writer", self.args["--write"]))
        self.reader = await service(self.settings("config-reader", self.args["--subscribe"]))
        await self.publish(CONTENTS[0])

    def config(self, **more):
        return ConfigParam(data_id="client.yaml", group=self.args["--group"], **more)

    async def publish(self, content):
        if not await self.publisher.publish_config(self.config(content=content, type="yaml")):
            raise Failed("the server did not answer ok")

    async def read(self, wanted):
        found = await self.reader.get_config(self.config())
        if found != wanted:
            raise Failed("another content", found)
        return found

    async def listen(self):
        """The subscriber is told the content that the writer publishes."""
        told = asyncio.Queue()

        async def changed(tenant, data_id, group, content):
            if content == CONTENTS[1]:
                await told.put(now())

        await self.reader.add_listener("client.yaml", self.args["--group"], changed)
        await asyncio.sleep(SETTLE_S)
        since = now()
        await self.publish(CONTENTS[1])
        return CONTENTS[1], {"after_ms": await asyncio.wait_for(told.get(), CHANGE_LIMIT_S) - since}

    async def remove_config(self):
        if not await self.publisher.remove_config(self.config()):
            raise Failed("the server did not answer ok")
        return await eventually(lambda: self.read(""))

    async def change(self, name, since, wanted):
        """Waits until the subscriber has been told."""
        began = time.monotonic()

        async def look():
            while True:
                for at, hosts in self.states:
                    if at >= since and wanted(hosts):
                        return hosts, {"after_ms": at - since}
                if time.monotonic() - began > CHANGE_LIMIT_S:
                    raise Failed("the subscriber was not told in time", self.states[-1:] and self.states[-1][1])
                await asyncio.sleep(0.002)

        await self.step(name, look)

    # === reporting ===

    async def step(self, name, call):
        line = {"step": name}
        try:
            saw = await call()
            if isinstance(saw, tuple):
                saw, more = saw
                line.update(more)
            line.update(saw=saw, ok=True)
        except Failed as failed:
            line.update(saw=failed.saw, detail=str(failed), ok=False)
        except Exception as error:  # whatever the SDK throws is what the step saw
            line.update(detail=repr(error), ok=False)
        line["at_ms"] = now()
        report(line)
        self.failed |= not line["ok"]
        return line["ok"]


async def eventually(call):
    """Asks again for a moment: an acknowledged write may show a little later."""
    end = time.monotonic() + 5
    while True:
        try:
            return await call()
        except Failed:
            if time.monotonic() > end:
                raise
            await asyncio.sleep(0.1)


def report(line):
    sys.stdout.write(json.dumps(line, ensure_ascii=False) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.stdout.reconfigure(encoding="utf-8")
    given = sys.argv[1:]
    client = Client(dict(zip(given[::2], given[1::2])))
    asyncio.run(client.follow() if "--follow" in client.args else client.run())
    # The SDK leaves tasks and threads behind that would keep the process.
    sys.stdout.flush()
    os._exit(1 if client.failed else 0)
