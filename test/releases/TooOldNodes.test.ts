/** SPEC §9: clients and members refuse a node before 2.0.0, and say how to upgrade. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { Kv, KvSpan, KvStore, Leases, SealogClient, SealogLocks } from "../../src/client.ts"
import * as WaiterKey from "../../src/domain/store/lease/WaiterKey.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

type Place = ProcessCluster.Place

const advice = /before 2\.0\.0.* upgrade every node to 2\.0\.0 first, or stop all nodes/
/** The sentence with which an old node reports that it is refused. */
const oldRefusal = /uses a different protocol version; run compatible releases/
/** The release e4d73ba, which has no frames. */
const first = "e4d73ba"

/** Returns the command of a release, or skips the test. */
const programOf = (commit: string, { skip }: { readonly skip: (note: string) => never }) =>
  Effect.map(
    Effect.promise(() => ReleasedPrograms.commandOf(commit)),
    (program) => program ?? skip(`no history here, reason: ${commit} is not in it`)
  )

/** The deadline outlasts the test, so a client that retries a refusal fails it. */
const clientOf = (...endpoints: ReadonlyArray<string>) =>
  SealogClient.layer({ endpoints, deadline: "1 hour" })

describe("a client", () => {
  for (const commit of [first, ReleasedPrograms.tooOld])
    it.live(`refuses a node of ${commit} without a retry, and writes nothing`, (context) =>
      Effect.gen(function* () {
        const program = yield* programOf(commit, context)
        const { address } = yield* NodeProcess.serve({
          ...(yield* Process.fresh),
          launch: { program }
        })
        const at = ["--endpoint", address]
        const failure = yield* Effect.flip(Layer.build(clientOf(address)))
        expect(failure).toMatchObject({ _tag: "EndpointUnreachable", endpoint: address })
        expect(failure.message).toMatch(advice)
        Process.assertRefused(yield* Process.sealog("kv", "put", "k", "v", ...at), advice)
        const status = yield* NodeProcess.runReleased(program, "status", "--json", ...at)
        expect(Process.json(status)).toMatchObject({ revision: 0 })
      })
    )

  it.live("uses only its endpoints that are not too old, as their releases change", (context) =>
    Effect.gen(function* () {
      const program = yield* programOf(ReleasedPrograms.tooOld, context)
      const [a, b] = (yield* ProcessCluster.places(2)) as [Place, Place]
      const oldA = yield* ProcessCluster.serveAt(a, [], { program })
      // A store that this release creates cannot go back.
      yield* Process.stop(yield* ProcessCluster.serveAt(b, [], { program }), "SIGTERM")
      const newB = yield* ProcessCluster.serveAt(b)
      const put = Effect.provideContext(
        Kv.put("k", "v"),
        yield* Layer.build(clientOf(a.listen, b.listen))
      )
      expect(yield* put).toMatchObject({ revision: 1 })
      expect(yield* ProcessCluster.get(b, "k")).toBe("v")

      yield* Process.stop(newB, "SIGTERM")
      yield* ProcessCluster.serveAt(b, [], { program })
      const failure = yield* Effect.flip(put)
      expect(failure._tag).toBe("NotLeader")
      expect(failure.message).toMatch(advice)

      yield* Process.stop(oldA, "SIGTERM")
      yield* ProcessCluster.serveAt(a)
      expect(yield* put).toMatchObject({ revision: 1 })
    })
  )
})

it.live("a client that is too old still gets right results from this release", (context) =>
  Effect.gen(function* () {
    const program = yield* programOf(ReleasedPrograms.tooOld, context)
    const { address } = yield* servedNode
    const kv = (line: string) =>
      Effect.map(
        NodeProcess.runReleased(program, "kv", ...line.split(" "), "--endpoint", address),
        ({ code, stderr, stdout }) => (code === 0 ? stdout : expect.fail(stderr))
      )
    yield* kv("put a 1")
    yield* kv("put b 2 --ttl 1d")
    expect(JSON.parse(yield* kv("get b --json"))).toHaveProperty("expiresAt")
    expect(yield* kv("range --all --limit 1 --reverse")).toBe("b\t2\na\t1\n")
  })
)

it.live("a lock that a release too old has left behind excludes until its lease ends", (context) =>
  Effect.gen(function* () {
    const program = yield* programOf(ReleasedPrograms.tooOld, context)
    const [place] = (yield* ProcessCluster.places(1)) as [Place]
    const at = ["--endpoint", place.listen]
    const old = yield* ProcessCluster.serveAt(place, [], { program })
    yield* NodeProcess.runReleased(program, "kv", "put", "k", "v", ...at)
    // The holder dies, so it does not release the lock.
    const holder = ["lock", "job", "--ttl", "1h", ...at, "--", "sh", "-c", "kill -9 $PPID"]
    yield* NodeProcess.runReleased(program, ...holder)
    yield* Process.stop(old, "SIGTERM")

    yield* ProcessCluster.serveAt(place)
    yield* Effect.gen(function* () {
      expect(yield* Kv.getText("k")).toBe("v")
      const { range } = yield* KvStore
      const { entries } = yield* range({ span: KvSpan.prefix("job/"), limit: 2, withExpiry: true })
      expect(entries.map(({ key }) => WaiterKey.isMarked(key))).toEqual([false])
      const isFree = Effect.map(SealogLocks.withLockIfAvailable(Effect.void, "job"), Option.isSome)
      expect(yield* isFree).toBe(false)
      yield* Leases.use(({ revoke }) => revoke(entries[0]!.lease!))
      expect(yield* isFree).toBe(true)
    }).pipe(Effect.provide(Layer.provideMerge(SealogLocks.layer(), clientOf(place.listen))))
  })
)

describe("a member", () => {
  for (const level of [1, 12])
    it.live(
      `refuses peers that are too old, can go back, and serves after a full stop (level ${level})`,
      (context) =>
        Effect.gen(function* () {
          const program = yield* programOf(ReleasedPrograms.tooOld, context)
          const { all, kek } = yield* ProcessCluster.setUp(3)
          const flags = [...ProcessCluster.bootstrapFlags(all), ...kek]
          const old = { ...NodeProcess.atLevel(level), program }
          const [leaving, ...staying] = yield* ProcessCluster.serveAll(all, () => flags, old)
          const { place } = leaving!
          const others = staying.map(({ address }) => address).join()
          const putOld = (key: string, endpoints: string) =>
            Effect.map(
              NodeProcess.runReleased(program, "kv", "put", key, "1", "--endpoint", endpoints),
              ({ code, stderr }) => expect(code, stderr).toBe(0)
            )
          yield* putOld("before", place.listen)

          yield* Process.stop(leaving!, "SIGTERM")
          const upgraded = yield* ProcessCluster.startAt(place, flags)
          yield* upgraded.said(advice)
          yield* Effect.raceAll(staying.map((node) => node.said(oldRefusal)))
          yield* putOld("beside", others)
          const read = ["kv", "get", "beside", "--stale", ...ProcessCluster.socketOf(place)]
          yield* NodeProcess.ready(upgraded)
          expect((yield* Process.sealog(...read)).stdout).toBe("")
          if (level === 12) {
            const { stderr } = yield* Process.sealog(
              "kv",
              "put",
              "k",
              "v",
              ...ProcessCluster.socketOf(place)
            )
            expect(stderr).toMatch(advice)
            const status = yield* Process.sealog("status", ...ProcessCluster.socketOf(place))
            expect(stderr + status.stdout).not.toContain("recover")
          }

          yield* Process.stop(upgraded, "SIGTERM")
          const back = yield* ProcessCluster.serveAt(place, flags, old)
          yield* putOld("back", place.listen)

          for (const node of [back, ...staying]) yield* Process.stop(node, "SIGTERM")
          yield* ProcessCluster.serveAll(all, () => flags)
          yield* ProcessCluster.put(all, "after", "1")
          const keys = yield* Process.succeed("kv", "range", "--endpoint", place.listen)
          expect(keys).toBe("after\t1\nback\t1\nbefore\t1\nbeside\t1\n")
        })
    )

  it.live("neither founds a cluster with a node that is too old, nor lets it join", (context) =>
    Effect.gen(function* () {
      const program = yield* programOf(ReleasedPrograms.tooOld, context)
      const [founder, second, third] = (yield* ProcessCluster.places(3)) as [Place, Place, Place]
      const flags = ProcessCluster.bootstrapFlags([founder, second])
      const assertRefused = (place: Place, line: ReadonlyArray<string>) =>
        Effect.flatMap(ProcessCluster.startAt(place, line, { program }), (node) =>
          Effect.map(node.end, ({ code, stderr }) => {
            expect(stderr).toMatch(oldRefusal)
            expect(code).toBe(1)
          })
        )
      const founding = yield* ProcessCluster.startAt(founder, flags)
      yield* assertRefused(second, flags)
      yield* founding.said(advice)

      yield* ProcessCluster.serveAt(second, flags)
      yield* ProcessCluster.put([founder, second], "k", "v")
      yield* assertRefused(third, ProcessCluster.joinFlags(third, founder))
      const invitation = yield* ProcessCluster.invited(founder)
      yield* assertRefused(third, ["--join", invitation, "--peer-listen", third.peer])
    })
  )
})
