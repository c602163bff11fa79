/**
 * SPEC §9: a frame of writes at a node that may not be the leader. Only the affected calls are retried or
 * forwarded, and the leader may not support frames.
 */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Revision } from "../../../../src/domain/Ids.ts"
import { AccessDenied } from "../../../../src/domain/membership/grants/Errors.ts"
import {
  LeaderLost,
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  SpaceLow
} from "../../../../src/domain/replication/engine/Errors.ts"
import type * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as KvStoreFront from "../../../../src/layers/server/forwarding/KvStoreFront.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { KvStore, type Together } from "../../../../src/services/store/KvStore.ts"

const key = (name: string) => Buffer.from(name)
const writeOf = (command: KvFrame.Write["command"]): KvFrame.Write => ({
  session: undefined,
  content: Command.encode(command),
  command
})
const writes = ["a", "b", "c", "d"].map((name) =>
  writeOf({ _tag: "Put", key: key(name), value: key("1") })
)
const written = KvResult.encode({ _tag: "Written", revision: 1 as Revision })
const namesOf = (frame: ReadonlyArray<KvFrame.Write>) =>
  frame.map(({ command }) => ("key" in command ? String(command.key) : "T")).join("")

/** The node's responses to each write, attempt by attempt. */
type Script = Readonly<Record<string, ReadonlyArray<KvFrame.Answer>>>

/** Builds a front for a scripted node, and records the requests that the node and the leader receive. */
const fronted = (script: Script, leader: object) => {
  const requests: Array<string> = []
  const attempts = new Map<string, number>()
  const together: Together = {
    getAll: () => Effect.die("not asked for"),
    writeAll: (frame) =>
      Effect.sync(() => {
        requests.push(`here ${namesOf(frame)}`)
        return [...namesOf(frame)].map((name) => {
          const attempt = attempts.get(name) ?? 0
          attempts.set(name, attempt + 1)
          const answers = script[name] ?? []
          return attempt < answers.length ? answers[attempt] : written
        })
      })
  }
  const layer = KvStoreFront.layer.pipe(
    Layer.provide([
      Layer.mock(KvStore, { together }),
      Layer.mock(ClusterAdmin, { members: () => [] }),
      Layer.mock(MemberConnection, {
        ask: (id, request) => {
          requests.push(`leader ${id}`)
          return request(leader as never) as never
        }
      }),
      Layer.mock(NodeStatus, {
        read: () => assert.fail("forwarding must not read the whole status"),
        unready: () => undefined
      }),
      QuiescenceBarrierLive.layer,
      NodeConfigLive.layer({ proposalTimeoutMillis: 500 })
    ])
  )
  const writeAll = (judge?: Parameters<Together["writeAll"]>[1], frame = writes) =>
    Effect.flatMap(KvStore, (store) => store.together!.writeAll(frame, judge)).pipe(
      Effect.map((answers) =>
        answers.map((answer) => (answer instanceof Uint8Array ? "done" : answer?._tag))
      ),
      Effect.provide(layer)
    )
  return { asked: requests, writeAll }
}

const elsewhere = new NotLeader({ leader: 2 })
const leaderThat = (
  KvWriteAll: (payload: {
    readonly writes: ReadonlyArray<KvFrame.Write>
  }) => Effect.Effect<unknown, unknown>
) => ({ KvWriteAll })

describe("a node that receives several writes in one message", () => {
  it.live("retries only the writes that were refused temporarily", () =>
    Effect.gen(function* () {
      const notReady = new LeaderNotReady({ awaits: "noop" })
      const full = new SpaceLow({ freeBytes: 1, freeBytesMin: 2 })
      const { asked: requests, writeAll } = fronted(
        { b: [notReady, notReady], c: [full], d: [notReady] },
        {}
      )
      expect(yield* writeAll()).toEqual(["done", "done", "SpaceLow", "done"])
      expect(requests).toEqual(["here abcd", "here bd", "here b"])
    })
  )

  it.live(
    "forwards to the leader, in one message, only the writes that failed locally with NotLeader",
    () =>
      Effect.gen(function* () {
        const frames: Array<string> = []
        const leader = leaderThat(({ writes: frame }) => {
          frames.push(namesOf(frame))
          return Effect.succeed({ answers: [written, new LeaderLost({ leader: 2, cause: "" })] })
        })
        const { asked: requests, writeAll } = fronted({ b: [elsewhere], d: [elsewhere] }, leader)
        expect(yield* writeAll()).toEqual(["done", "done", "done", "LeaderLost"])
        expect(frames).toEqual(["bd"])
        expect(requests).toEqual(["here abcd", "leader 2"])
      })
  )

  it.live(
    "retries a forwarded write if the leader was deposed, but fails it with LeaderLost if the leader shut down",
    () =>
      Effect.gen(function* () {
        let attempts = 0
        const leader = leaderThat(() => {
          attempts += 1
          const stopped = new NodeStopped({ reason: "it is shutting down" })
          const first = [new NotLeader({ leader: 3 }), stopped]
          return Effect.succeed({ answers: attempts === 1 ? first : [written] })
        })
        const { asked: requests, writeAll } = fronted({ b: [elsewhere], d: [elsewhere] }, leader)
        expect(yield* writeAll()).toEqual(["done", "done", "done", "LeaderLost"])
        expect(requests).toEqual(["here abcd", "leader 2", "here b"])
      })
  )

  it.live("checks the caller's access for each write again before each attempt", () =>
    Effect.gen(function* () {
      let attempts = 0
      const denied = new AccessDenied({ reason: "unknown" })
      const judge = () => {
        attempts += 1
        const isRevoked = attempts > 1
        return ({ command }: KvFrame.Write) =>
          "key" in command && (isRevoked || String(command.key) === "a") ? denied : undefined
      }
      const notReady = new LeaderNotReady({ awaits: "noop" })
      const { asked: requests, writeAll } = fronted({ b: [notReady] }, {})
      expect(yield* writeAll(judge)).toEqual(["AccessDenied", "AccessDenied", "done", "done"])
      expect(requests).toEqual(["here bcd"])
    })
  )
})
