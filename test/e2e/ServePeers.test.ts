/** How a real process founds or joins a cluster, and which attempts are refused (SPEC §3, §15). */

import { existsSync } from "node:fs"
import { rm } from "node:fs/promises"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { atLevel } from "../../scripts/processes/NodeProcess.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  sealog,
  sealogProcess,
  stop,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

const {
  addMember,
  bootstrap,
  bootstrapFlags,
  get,
  joinFlags,
  places,
  put,
  serveAt,
  startAt,
  statusOf
} = ProcessCluster

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

describe("a node that is already a member", () => {
  live("ignores --join and --bootstrap, even if they are wrong", () =>
    Effect.gen(function* () {
      const [place] = (yield* places(1)) as [ProcessCluster.Place]
      const listening = ["--peer-listen", place.peer]
      yield* stop(yield* serveAt(place, listening), "SIGTERM")
      yield* stop(yield* serveAt(place, [...listening, "--join", place.peer]), "SIGTERM")
      const list = ["--bootstrap", "other=127.0.0.1:1"]
      yield* stop(yield* serveAt(place, [...listening, ...list]), "SIGTERM")
      const node = yield* serveAt(place, [...listening, ...list, "--join", "127.0.0.1:2"])
      yield* node.said(/--bootstrap is ignored.*--join is ignored/s)
    })
  )
})

describe("sealog serve with invalid or contradictory peer flags", () => {
  it.live.each<readonly [string, ReadonlyArray<string>, RegExp]>([
    [
      "both --bootstrap and --join",
      ["--bootstrap", "a=127.0.0.1:1", "--join", "127.0.0.1:2"],
      /both given/
    ],
    ["--join without a peer address", ["--join", "127.0.0.1:2"], /without --peer-listen/],
    [
      "--join with the node's own address",
      ["--join", "localhost:7", "--peer-listen", "127.0.0.1:7"],
      /points to this node's own peer address/
    ],
    [
      "a wildcard peer address without an advertised address",
      ["--peer-listen", "0.0.0.0:7"],
      /--peer-advertise HOST:PORT/
    ],
    ["a secret without a bootstrap list", ["--bootstrap-secret", "secret"], /without --bootstrap/],
    [
      "a loopback peer address with remote peers",
      ["--bootstrap", "a=127.0.0.1:1,b=10.0.0.1:2"],
      /use addresses that all nodes can reach/
    ],
    [
      "--join over the network without an invitation",
      ["--join", "10.0.0.1:2", "--peer-listen", "10.0.0.2:7"],
      /sealog member invite/
    ],
    ["a malformed bootstrap list", ["--bootstrap", "a127.0.0.1:1"], /Expected NAME=HOST:PORT/],
    [
      "a bootstrap list without this node",
      ["--bootstrap", "b=127.0.0.1:1"],
      /this node is not in the list/
    ],
    [
      "a name twice in the bootstrap list",
      ["--bootstrap", "a=127.0.0.1:1,a=127.0.0.1:2"],
      /a unique name/
    ],
    [
      "an address twice in the bootstrap list",
      ["--bootstrap", "a=127.0.0.1:1,b=127.0.0.1:1"],
      /a unique address/
    ],
    ["an address without a port", ["--bootstrap", "a=127.0.0.1:0"], /specify the port/],
    [
      "a remote address in the list without a secret",
      ["--bootstrap", "a=10.0.0.1:1"],
      /the same --bootstrap-secret/
    ],
    [
      "a peer address that differs from the one in the bootstrap list",
      ["--bootstrap", "a=127.0.0.1:1", "--peer-listen", "127.0.0.1:2"],
      /differs from this node's address in --bootstrap/
    ],
    [
      "a bootstrap list of more than seven nodes",
      ["--bootstrap", Array.from("abcdefgh", (name, at) => `${name}=h:${at + 1}`).join(",")],
      /at most 7 nodes/
    ]
  ])(
    "refuses to start, with a one-sentence error and without creating its data directory, given %s",
    ([, flags, sentence]) =>
      Effect.scoped(
        Effect.gen(function* () {
          const directory = `${yield* temporaryDirectory}/data`
          const listen = ["--listen", "127.0.0.1:0"]
          assertRefused(
            yield* sealogProcess(
              "serve",
              "--data-dir",
              directory,
              "--name",
              "a",
              ...listen,
              ...flags
            ),
            sentence
          )
          expect(existsSync(directory)).toBe(false)
        })
      )
  )
})

describe("nodes that found a cluster with --bootstrap", () => {
  live("log what they wait for, exit cleanly on SIGTERM, and resume after a restart", () =>
    Effect.gen(function* () {
      const all = yield* places(3)
      const flags = bootstrapFlags(all)
      const [one, two, three] = all as [
        ProcessCluster.Place,
        ProcessCluster.Place,
        ProcessCluster.Place
      ]
      const waiting = yield* startAt(two, flags)
      yield* waiting.said(/event=AdmissionWaiting.*the founder n1 is not reachable yet/)
      const ended = yield* stop(waiting, "SIGTERM")
      expect([ended.code, ended.stdout]).toEqual([0, ""])
      assertRefused(
        yield* sealog("sidecar", "dump", "--data-dir", two.directory),
        /has not joined a cluster, .*\(EncryptionStateMissing\)$/m
      )

      // The founder is killed while it waits.
      const founder = yield* startAt(one, flags)
      yield* founder.said(/waiting for these nodes before creating the cluster: n2, n3/)
      yield* startAt(two, flags)
      yield* founder.said(/waiting for these nodes before creating the cluster: n3/)
      yield* stop(founder, "SIGKILL")
      const third = yield* startAt(three, flags)
      yield* third.said(/the founder n1 is not reachable yet/)
      yield* serveAt(one, flags)
      yield* put(all, "one", "1")
      expect((yield* Effect.forEach(all, statusOf)).map(({ memberId }) => memberId)).toEqual([
        1, 2, 3
      ])
    })
  )

  live("form one cluster even if the founder is killed before it admits any node", () =>
    Effect.gen(function* () {
      const all = yield* places(2)
      const [one, two] = all as [ProcessCluster.Place, ProcessCluster.Place]
      const second = yield* startAt(two, bootstrapFlags(all))
      const founder = yield* startAt(one, bootstrapFlags(all))
      yield* second.said(/is waiting for other nodes/)
      second.kill("SIGSTOP")
      yield* founder.firstLine
      yield* stop(founder, "SIGKILL")
      yield* serveAt(one, bootstrapFlags(all))
      second.kill("SIGCONT")
      yield* second.firstLine
      yield* put(all, "one", "1")
      const members = yield* Effect.forEach(all, statusOf)
      expect(members.map(({ memberId }) => memberId)).toEqual([1, 2])
      expect(new Set(members.map(({ clusterId }) => clusterId)).size).toBe(1)
    })
  )

  live(
    "refuse a node whose data directory was deleted after it had introduced itself to the founder",
    () =>
      Effect.gen(function* () {
        const all = yield* places(2)
        const [one, two] = all as [ProcessCluster.Place, ProcessCluster.Place]
        const second = yield* startAt(two, bootstrapFlags(all))
        const founder = yield* startAt(one, bootstrapFlags(all))
        yield* second.said(/is waiting for other nodes/)
        yield* stop(second, "SIGKILL")
        yield* founder.firstLine
        yield* Effect.promise(() => rm(two.directory, { recursive: true }))
        const wiped = yield* startAt(two, bootstrapFlags(all))
        const ended = yield* wiped.end
        assert.strictEqual(ended.code, 1)
        expect(ended.stderr).toMatch(/^sealog: .*member replace.*member invite.*--join.*$/m)
      })
  )

  live(
    "refuse a member that restarts with an empty data directory under its old name, and explain how to rejoin",
    () =>
      Effect.gen(function* () {
        const all = yield* places(2)
        const flags = bootstrapFlags(all)
        const nodes = yield* bootstrap(all)
        yield* put(all, "one", "1")
        yield* stop(nodes[0]!, "SIGKILL")
        yield* Effect.promise(() => rm(all[0]!.directory, { recursive: true }))
        // The founder must learn this from its cluster, or it would found a second cluster.
        const again = yield* startAt(all[0]!, flags)
        const ended = yield* again.end
        assert.strictEqual(ended.code, 1)
        expect(ended.stdout).toBe("")
        expect(ended.stderr).toMatch(/^sealog: .*member replace.*member invite.*--join.*$/m)
      })
  )

  live(
    "refuse a node with a different bootstrap list, and found the cluster once the lists match",
    () =>
      Effect.gen(function* () {
        const all = yield* places(2)
        const [one, two] = all as [ProcessCluster.Place, ProcessCluster.Place]
        const founder = yield* startAt(one, bootstrapFlags(all))
        const wrong = yield* startAt(two, [
          "--bootstrap",
          `n1=${one.peer},n3=127.0.0.1:9,n2=${two.peer}`
        ])
        const ended = yield* wrong.end
        assert.strictEqual(ended.code, 1)
        expect(ended.stderr).toMatch(/list is different; give every node the same list/)
        yield* founder.said(/event=IntroductionRefused/)
        yield* serveAt(two, bootstrapFlags(all))
        yield* put(all, "one", "1")
      })
  )
})

describe("a node that starts with --join", () => {
  live(
    "waits until the given member is reachable and `member add` is run, then becomes a member",
    () =>
      Effect.gen(function* () {
        const [one, two] = (yield* places(2)) as [ProcessCluster.Place, ProcessCluster.Place]
        const joining = yield* startAt(two, joinFlags(two, one))
        yield* joining.said(/no connection with/)
        // Other nodes can join a single node that has a peer address.
        yield* serveAt(one, ["--peer-listen", one.peer])
        yield* put([one], "one", "1")
        yield* joining.said(new RegExp(`run: sealog member add n2=${two.peer}`))
        const added = yield* sealog("member", "add", `n2=${two.peer}`, "--endpoint", one.listen)
        assert.strictEqual(added.code, 0, added.stderr)
        expect(JSON.parse(yield* joining.firstLine)).toMatchObject({ peer: two.peer })
        expect(yield* get(two, "one")).toBe("1")
        yield* put([two], "two", "2")
        expect(yield* get(one, "two")).toBe("2")

        // From now on the flags are ignored, even if no node listens at the `--join` address.
        yield* stop(joining, "SIGKILL")
        const again = yield* serveAt(two, ["--join", "127.0.0.1:1", "--peer-listen", two.peer])
        expect(yield* get(two, "two")).toBe("2")

        // The values are unused, but an incomplete set of flags is refused for any directory.
        yield* stop(again, "SIGTERM")
        const lacking = yield* startAt(two, ["--join", "127.0.0.1:1"])
        assertRefused(yield* lacking.end, /without --peer-listen/)
      })
  )

  live(
    "gets an error that says which address to use if it dials a client port, as does a client that dials a peer port",
    () =>
      Effect.gen(function* () {
        const [one, two] = (yield* places(2)) as [ProcessCluster.Place, ProcessCluster.Place]
        yield* serveAt(one, ["--peer-listen", one.peer])
        assertRefused(
          yield* sealog("kv", "put", "a", "b", "--endpoint", one.peer),
          /no node can be reached.*"listen" address \(EndpointUnreachable\)$/m
        )
        const joining = yield* startAt(two, joinFlags(two, { ...one, peer: one.listen }))
        const ended = yield* joining.end
        assert.strictEqual(ended.code, 1)
        expect(ended.stderr).toMatch(/that address is a client port; use the peer address/)
      })
  )
})

describe("the peer address of a node that already belongs to a cluster", () => {
  live("can be set or changed on a single node, which others can then join", () =>
    Effect.gen(function* () {
      const [one, two] = (yield* places(2)) as [ProcessCluster.Place, ProcessCluster.Place]
      const alone = yield* serveAt(one)
      expect(JSON.parse(alone.readyLine)).not.toHaveProperty("peer")
      yield* put([one], "before", "anybody came")
      yield* stop(alone, "SIGTERM")
      yield* stop(yield* serveAt(one, ["--peer-listen", two.peer]), "SIGTERM")
      const first = yield* serveAt(one, ["--peer-listen", one.peer])
      expect(JSON.parse(first.readyLine)).toMatchObject({ peer: one.peer })

      const joining = yield* startAt(two, joinFlags(two, one))
      yield* addMember(one, two)
      yield* joining.firstLine
      assert.strictEqual(yield* get(two, "before"), "anybody came")
      // The newcomer learned the other member's address from the log.
      const list = yield* sealog("member", "list", "--endpoint", two.listen)
      expect(list.stdout).toMatch(new RegExp(`^1 +n1 +voter +${one.peer} `, "m"))
      yield* stop(first, "SIGTERM")
      const again = yield* serveAt(one)
      expect(JSON.parse(again.readyLine)).toMatchObject({ peer: one.peer })
      yield* put([one, two], "after", "a restart")
    })
  )

  live("cannot be changed at format level 1 once there are other members", () =>
    Effect.gen(function* () {
      const [one, two, other] = (yield* places(3)) as [
        ProcessCluster.Place,
        ProcessCluster.Place,
        ProcessCluster.Place
      ]
      const first = yield* serveAt(one, ["--peer-listen", one.peer], atLevel(Level.first))
      yield* startAt(two, joinFlags(two, one))
      yield* addMember(one, two)
      yield* stop(first, "SIGTERM")
      const moved = yield* startAt(one, ["--peer-listen", other.peer])
      assertRefused(yield* moved.end, /the other members know this node as/)
      const again = yield* serveAt(one)
      expect(JSON.parse(again.readyLine)).toMatchObject({ peer: one.peer })
    })
  )
})
