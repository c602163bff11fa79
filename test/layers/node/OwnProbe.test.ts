/** A program that embeds a node answers its readiness probe as `/readyz` does. */
import { symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, expectTypeOf, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as HttpRouter from "effect/http/HttpRouter"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import {
  KekProviderNone,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import { inTime, until } from "../../support/FrontedCluster.ts"
import * as Manual from "../../support/Manual.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const provided = Layer.merge(KekProviderNone.layer, Logger.layer([]))
const ready = { isReady: true, reason: "ok" }

describe("NodeStatus.readiness", () => {
  it.effect("says that a single node is ready as soon as its layer is built", () => {
    const node = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName: NodeName.make("n1") })
    return Effect.map(NodeStatus.readiness, (answer) => expect(answer).toEqual(ready)).pipe(
      Effect.provide(Layer.provide(node, provided))
    )
  })

  it.effect("follows a member through a lost majority, a stop and a restart", () =>
    Effect.gen(function* () {
      const names = ["n1", "n2", "n3"]
      const cluster = new MemoryCluster(names)
      const open = Effect.fnUntraced(function* (name: string) {
        const scope = yield* Scope.fork(yield* Effect.scope)
        const member = Member.layerKvMemory({ cluster, nodeName: NodeName.make(name) })
        const services = yield* Layer.buildWithScope(Layer.provide(member, provided), scope)
        const answer = () => Effect.runSync(Effect.provideContext(NodeStatus.readiness, services))
        return { answer, services, close: inTime(Scope.close(scope, Exit.void)) }
      })
      const members = yield* inTime(Effect.forEach(names, open, { concurrency: "unbounded" }))
      yield* until(() => members.every(({ answer }) => answer().isReady))
      const first = members[0]!
      expect(first.answer()).toEqual(ready)
      yield* inTime(Effect.provideContext(Kv.put("a", "1"), first.services))

      for (const { close } of members.slice(1)) yield* close
      yield* until(() => !first.answer().isReady)
      expect(first.answer().reason).toMatch(/^NoLeader: no leader has been known for/)
      yield* first.close
      expect(first.answer().isReady).toBe(false)

      // The status alone shows no problem yet, but this member has not caught up with a leader.
      const alone = yield* inTime(open("n1"))
      expect(Context.get(alone.services, NodeStatus).read().unready).toBeUndefined()
      expect(alone.answer()).toEqual({ isReady: false, reason: "starting" })
      yield* inTime(open("n2"))
      yield* until(() => alone.answer().isReady)
    })
  )

  it.effect("works with a program's own layer, in the shape of 2.0.0", () =>
    Effect.gen(function* () {
      type Status = ReturnType<NodeStatus["Service"]["read"]>
      interface Earlier {
        readonly read: () => Status
        readonly unready?: () => Status["unready"]
        readonly brief?: () => Pick<Status, "appliedIndex" | "leader" | "level" | "memberId">
      }
      expectTypeOf<Earlier>().toExtend<NodeStatus["Service"]>()
      const answerOf = (status: Partial<Status>) => {
        const own: Earlier = { read: () => status as Status }
        return Effect.provide(NodeStatus.readiness, Layer.succeed(NodeStatus, own))
      }
      expect(yield* answerOf({})).toEqual(ready)
      expect(yield* answerOf({ unready: { reason: "Removed", detail: "stop it" } })).toEqual({
        isReady: false,
        reason: "Removed: stop it"
      })
    })
  )
})

it.effect("the route in the manual answers with the verdict and the reason", () =>
  Effect.gen(function* () {
    const root = join(import.meta.dirname, "../../..")
    const folder = yield* temporaryDirectory
    symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
    const [, code] = /## A readiness probe.*?```ts\n(.*?)```/s.exec(Manual.page("embed/members"))!
    const file = join(folder, "Probe.mts")
    writeFileSync(file, code!.replace('"sealog"', JSON.stringify(join(root, "src/index.ts"))))
    const { probe } = yield* Effect.promise(() => import(file))
    const { dispose, handler } = HttpRouter.toWebHandler(probe, { disableLogger: true })
    yield* Effect.addFinalizer(() => Effect.promise(dispose))
    const answerTo = (isReady: boolean, reason: string) =>
      Effect.promise(async () => {
        const node = { read: (): never => expect.fail(), readiness: () => ({ isReady, reason }) }
        const context = Context.make(NodeStatus, node)
        const response = await handler(new Request("http://member/readyz"), context as never)
        return [response.status, await response.text()]
      })
    expect(yield* answerTo(true, "ok")).toEqual([200, "ok"])
    expect(yield* answerTo(false, "starting")).toEqual([503, "starting"])
  })
)
