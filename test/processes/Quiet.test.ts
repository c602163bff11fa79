/** The wait for a quiet cluster: each thing that it waits for, and real nodes that replace their keys. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const ids = [1, 2, 3]
const memberOf = (id: number) => ({ id, endpoint: `host:${id}`, isConnected: true })

/** Three quiet members, of which n1 leads. `change` alters the view of n2. */
const viewsWith = (change: { status?: object; encryption?: object } & Record<string, unknown>) =>
  ids.map((id) => {
    const { encryption, status, ...rest } = id === 2 ? change : ({} as typeof change)
    return {
      status: {
        ...{ nodeName: `n${id}`, memberId: id, role: id === 1 ? "Leader" : "Follower" },
        ...{ leader: 1, term: 2, level: Level.newest, lastIndex: 9, appliedIndex: 9, ...status }
      },
      encryption: { phase: 2, kek: { index: 0, isPast: true }, ...encryption },
      members: ids.map(memberOf),
      survey: ids.filter((other) => other !== id).map((memberId) => ({ memberId })),
      isKeyPlaintext: false,
      ...rest
    } as unknown as Quiet.View
  })

const withThird = (fields: object) => [memberOf(1), memberOf(2), { ...memberOf(3), ...fields }]

describe("a cluster is not quiet while a member", () => {
  it.each([
    ["knows no leader", { status: { leader: undefined } }, /^n2 is at/],
    ["is in an earlier term", { status: { term: 1 } }, /^n2 is at/],
    ["is in an earlier phase", { encryption: { phase: 0 } }, /^n2 is at/],
    ["has not seen a change of slots", { encryption: { kek: { index: 4 } } }, /^n2 is at/],
    ["is not connected", { members: withThird({ isConnected: false }) }, /n2 does not reach n3/],
    ["lacks an endpoint", { members: withThird({ endpoint: undefined }) }, /n2 does not reach n3/],
    ["gets no answer", { survey: [{ memberId: 1 }] }, /n2 does not reach n3/],
    ["waits for a promotion", { status: { unfinished: [{ step: "promotion" }] } }, /^n2 says/],
    ["lags", { status: { appliedIndex: 8 } }, /n2 has not applied entry 9/],
    ["has a plaintext key", { isKeyPlaintext: true }, /n2 .* node key/],
    ["has an unrecorded key", { encryption: { isKeyChangePending: true } }, /n2 .* node key/],
    ["needs an old KEK", { encryption: { kek: { index: 0, isPast: false } } }, /n2 .* node key/]
  ])("%s", (_, change, reason) => {
    const judge = Quiet.makeJudge()
    expect(judge(viewsWith(change))).toMatch(reason)
    expect(judge(viewsWith({}))).toBeUndefined()
  })
})

it("a sole member is not quiet until its log shows a new pin after the change of phase", () => {
  const [view] = viewsWith({})
  const judge = (log: string) =>
    Quiet.makeJudge()([{ ...view!, members: [view!.members[0]!], log }])
  const entered = "event=MembershipChanged index=1\nevent=PhaseEntered phase=1\n"
  expect(judge(entered)).toMatch(/n1 .* node key/)
  expect(judge(`${entered}event=MembershipChanged index=5\n`)).toBeUndefined()
  expect(judge("event=Opened\n")).toBeUndefined()
})

it("does not wait for entries that clients write after everything else is quiet", () => {
  const judge = Quiet.makeJudge()
  expect(judge(viewsWith({ status: { appliedIndex: 8 } }))).toMatch(/entry 9/)
  const [leader, ...followers] = viewsWith({})
  const ahead = { ...leader!, status: { ...leader!.status, lastIndex: 20 as never } }
  expect(judge([ahead, ...followers])).toBeUndefined()
})

/** Checks that the node has applied the entry of the last new pin, which its log may show only later. */
const expectPinsApplied = Effect.fnUntraced(function* (
  node: Pick<Cluster.Running, "endpoint" | "said">,
  count: number
) {
  const { appliedIndex } = yield* Cluster.statusAt(node.endpoint)
  const pins = new RegExp(`PhaseEntered(?:.*?MembershipChanged index=(\\d+)){${count}}`, "s")
  expect(appliedIndex).toBeGreaterThanOrEqual(Number(pins.exec(yield* node.said(pins))![1]))
})

it.live("three members are quiet only once each has applied the new pins of all", () =>
  Effect.gen(function* () {
    const { all, kek } = yield* ProcessCluster.setUp(3)
    const { nodes } = yield* ProcessCluster.founded(all, () => kek, inPlaintext)
    const enable = ["encryption", "enable-storage-envelope", ...ProcessCluster.socketOf(all[0]!)]
    yield* Effect.forkChild(Process.sealog(...enable))
    yield* nodes[0]!.said(/PhaseEntered/)
    yield* Quiet.wait(nodes)
    yield* Effect.forEach(nodes, (node) => expectPinsApplied(node, 3), { concurrency: 3 })
  })
)

it.live("a new encrypted node is quiet only once it has applied its new pin", () =>
  Effect.gen(function* () {
    const node = yield* Process.serve(yield* Process.fresh)
    yield* Quiet.wait([node])
    yield* expectPinsApplied(node, 1)
  })
)
