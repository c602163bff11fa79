/**
 * What an operator does. Each task runs a shipped procedure or request, and does by hand only what the manual
 * asks of a person: it installs a KEK, or starts a node. A task checks what its procedure claims as a whole.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import type { NodeName } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Invitation from "../../../src/domain/replication/peer/Invitation.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import { version } from "../../../src/domain/Version.ts"
import * as ChangeKek from "../../../src/layers/procedures/ChangeKek.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as EncryptionAudit from "../../../src/layers/procedures/EncryptionAudit.ts"
import * as GrantAccess from "../../../src/layers/procedures/GrantAccess.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import { type Client, untilKnown } from "../../../src/layers/procedures/ProcedureClient.ts"
import * as RemoveCompromised from "../../../src/layers/procedures/RemoveCompromised.ts"
import * as RenewKey from "../../../src/layers/procedures/RenewKey.ts"
import * as ReplaceMember from "../../../src/layers/procedures/ReplaceMember.ts"
import * as RetireDek from "../../../src/layers/procedures/RetireDek.ts"
import * as Rewrite from "../../../src/layers/procedures/Rewrite.ts"
import * as RollingScrub from "../../../src/layers/procedures/RollingScrub.ts"
import * as RotateDataKeys from "../../../src/layers/procedures/RotateDataKeys.ts"
import { Introductions } from "../../../src/services/node/Introductions.ts"
import { identityOf } from "../../support/NodeIdentities.ts"
import { addressOf } from "../../support/TestCluster.ts"
import * as Keks from "../Keks.ts"
import type { World } from "../World.ts"
import type { ClaimsHold } from "./ClaimsHold.ts"
import {
  type ClusterHistory,
  clusterKeyOf,
  fingerprintOf,
  keysInUse,
  namesOf,
  type State,
  slotOf,
  slotsOf,
  votersOf
} from "./ClusterHistory.ts"
import { isClean, isScrubbed } from "./OperationClaims.ts"
import type { StepFaults } from "./StepFaults.ts"

/** What the operators of one run share. */
export interface Stage {
  readonly world: World
  readonly history: ClusterHistory
  readonly claims: ClaimsHold
  readonly faults: StepFaults
  /** Founders that stay members, so that a donor exists and no wrong clock decides alone. */
  readonly keepers: ReadonlyArray<string>
  /** The nodes that were started to join, and the role that each must end with. */
  readonly joiners: Map<string, "voter" | "learner" | "either">
  /** For each member that a request has called compromised, the ids of the keys in use then. */
  readonly compromised: Map<string, ReadonlyArray<number>>
  /** The members for which an ordinary removal was sent. Such a removal replaces no key. */
  readonly removedPlainly: Set<string>
}

/** `entry` is the first node that the client tries. */
export type Task = (stage: Stage, client: Client, entry: string) => Effect.Effect<unknown, unknown>

const silent = () => Effect.void

/** Runs `encryption rewrite`: the entry, and the copy of every member. */
export const rewrite = (client: Client): Effect.Effect<unknown, unknown> =>
  Rewrite.run(client, silent, silent)

/** Runs `work`, and requires that `holds` was true of its result at some moment meanwhile. */
const claiming = <A, E>(
  { history, world }: Stage,
  text: string,
  work: Effect.Effect<A, E>,
  holds: (state: State, result: A, initial: State) => boolean
) =>
  Effect.suspend(() => {
    const statesSince = history.from()
    return Effect.map(work, (result) => {
      const states = statesSince()
      const isTrue = states.some((state) => holds(state, result, states[0]!))
      world.findings.expect(isTrue, "success", () => `it was never true that ${text}`)
      return result
    })
  })

const auditing = <E>(stage: Stage, saysClean: Effect.Effect<boolean, E>) =>
  claiming(stage, "no member holds plaintext", saysClean, (state, isSaid, initial) => {
    if (isSaid) stage.world.findings.reach("clean audit")
    return !isSaid || namesOf(state).every((name) => isClean(stage.world.disk(name), initial))
  })

/** Runs `rotate-kek` towards the KEK that the nodes do not start with. It may be called off halfway. */
const changeKek = (goesOn: boolean): Task =>
  Effect.fnUntraced(function* ({ claims, history, world }, client, entry) {
    const value = Keks.values.find((other) => other !== world.disk(entry).kekSource.value)!
    const name = slotOf(history.now, value)?.name ?? `kek${value}`
    const statesSince = history.from()
    const install = Effect.suspend(() => {
      // Nobody installs a KEK while its removal is under way, or after it. No check could prevent that harm.
      const hasSlot = statesSince().map((state) => slotOf(state, value) !== undefined)
      const wasRemoved = hasSlot.includes(false, hasSlot.indexOf(true))
      if (wasRemoved || claims.isOpen("SlotsRemove"))
        return Effect.fail("another operator removes a KEK")
      world.log(`every KEK source gives ${value}`)
      for (const other of world.names) world.disk(other).kekSource.value = value
      return goesOn ? Effect.void : Effect.fail("called off")
    })
    yield* Procedure.run(ChangeKek.make(client, { name, kek: Keks.kekOf(value) }), (event) =>
      event._tag === "Step" && event.step === "removeSlots" ? install : Effect.void
    ).pipe(
      Effect.catchIf(
        (failure) => failure === "called off",
        () => Effect.ignore(ChangeKek.removeSlots(client, [name], silent))
      )
    )
  })

/** The only slot cannot be removed, so an abandoned `rotate-kek` usually adds another slot first. */
const removeSlot: Task = Effect.fnUntraced(function* ({ history, world }, client) {
  const value = Keks.values.find((each) => slotOf(history.now, each) === undefined)
  if (value !== undefined && world.sim.numbers.below(4) > 0) {
    const change = ChangeKek.make(client, { name: `kek${value}`, kek: Keks.kekOf(value) })
    yield* Procedure.run(change, (event) =>
      event._tag === "Step" && event.step === "removeSlots" ? Effect.fail("abandoned") : Effect.void
    ).pipe(Effect.ignore)
  }
  yield* ChangeKek.removeSlots(client, [world.pick(slotsOf(history.now))!.name], silent)
})

/** Starts a spare node, which asks to join until it is admitted. Fails if no spare is left. */
const startJoiner = Effect.fnUntraced(function* (
  { history, joiners, world }: Stage,
  role: "voter" | "learner" | "either",
  join?: string
) {
  const nodeName = world.names[world.program.founders + joiners.size] as NodeName | undefined
  if (nodeName === undefined) return yield* Effect.fail("no spare node")
  // Below that level, an interrupted addition leaves a learner, and `status` can only suggest the promotion.
  const isRecorded = history.now.members.level >= Level.joiningLearners
  joiners.set(nodeName, role === "voter" && !isRecorded ? "either" : role)
  world.start(nodeName)
  const { cluster } = world
  const invitation = join === undefined ? undefined : Invitation.parse(join)!
  const address = addressOf(Number(nodeName.slice(1)))
  const introduceTo = (host: string) => {
    const [server, identity] = [world.rpc.serverOf(host), cluster.introductionOf(nodeName)]
    if (server === undefined || identity === undefined || world.node(host).phase !== "up") return
    const { answer } = Context.get(cluster.services(host), Introductions)
    const introduction = {
      ...identity,
      address,
      listDigest: undefined,
      hasKek: true,
      softwareVersion: version
    }
    if (invitation === undefined) return void answer(introduction)
    const [by, proven] = [
      NodeKey.publicOf(invitation.key),
      { ...introduction, pin: cluster.pins.get(nodeName) }
    ]
    const isInvited = server.invitations.claims(by, proven)
    if (answer(proven, isInvited)._tag === "Waiting" && isInvited)
      server.invitations.letIn(by, proven)
  }
  const hosts = invitation ? [`n${invitation.address.port - addressOf(0).port}`] : world.names
  const ask = () => {
    if (world.isOver || world.network.idOf(nodeName) !== undefined) return
    for (const host of hosts) world.node(host).processor.scheduleTask(() => introduceTo(host))
    world.sim.after(500, ask)
  }
  world.sim.after(20, ask)
  yield* Effect.sleep(30)
  return { nodeName, address }
})

/** A member whose removal leaves two voters. */
const removable = ({ history, keepers, world }: Stage) =>
  votersOf(history.now).length > 2
    ? Effect.succeed(world.pick(namesOf(history.now).filter((name) => !keepers.includes(name)))!)
    : Effect.fail("too few voters")

const removeCompromised: Task = Effect.fnUntraced(function* (stage, client) {
  const name = yield* removable(stage)
  const { now } = stage.history
  const knownKeys = keysInUse(now).map(({ id }) => id)
  if (now.members.level >= Level.datedKeys && !stage.compromised.has(name))
    stage.compromised.set(name, knownKeys)
  yield* claiming(
    stage,
    `${name} is removed, and knows no key that is in use`,
    Procedure.run(RemoveCompromised.make(client, name)),
    (state, { fingerprint }) => {
      const lastAsMember = stage.history.states.findLast((each) => namesOf(each).includes(name))!
      const known = lastAsMember.sidecar.keys.map(({ id }) => id)
      return (
        !namesOf(state).includes(name) &&
        fingerprintOf(state) === fingerprint &&
        keysInUse(state).every(({ id }) => !known.includes(id))
      )
    }
  )
})

const replace: Task = Effect.fnUntraced(function* (stage, client, entry) {
  const { faults, history, world } = stage
  const name = yield* removable(stage)
  stage.removedPlainly.add(name)
  if (world.sim.numbers.below(2) === 0) faults.strike("crash", name, 8_000)
  else faults.cut(entry, name, 8_000)
  yield* Effect.sleep(1_500)
  let wasAway = false
  const look = Effect.sync(() => {
    const { network } = world
    const id = network.idOf(name) ?? 0
    const leader = world.cluster.leader()
    const isLinked =
      leader !== undefined &&
      !world.node(leader).processor.isPaused &&
      (leader === name || network.isLinked(network.idOf(leader), id))
    const isThere =
      isLinked &&
      world.node(name).phase === "up" &&
      !world.node(name).processor.isPaused &&
      !network.lateMillis.has(id)
    wasAway ||= !isThere && namesOf(history.now).includes(name)
  })
  yield* look
  const { join, removed } = yield* Effect.raceFirst(
    Procedure.run(ReplaceMember.make(client, name)),
    Effect.forever(Effect.delay(look, 25))
  )
  world.findings.expect(
    removed === undefined || wasAway,
    "success",
    () => `${name} was replaced, although the leader reached it all the time`
  )
  yield* startJoiner(stage, "voter", join)
})

export const tasks = {
  encrypt: (stage, client) =>
    auditing(
      stage,
      Effect.map(Procedure.run(EncryptEverything.make(client)), (result) => result.isClean)
    ),
  audit: (stage, client) =>
    auditing(stage, Effect.map(client.call("ClusterAudit"), EncryptionAudit.isClean)),
  scrub: (stage, client) =>
    claiming(
      stage,
      "every member is scrubbed",
      RollingScrub.run(client, { again: stage.world.sim.numbers.below(2) === 0 }, silent),
      (state, _, initial) =>
        namesOf(state).every((name) => isScrubbed(stage.world.disk(name), initial))
    ),
  upgrade: (_, client) => untilKnown(client, client.call("UpgradeToNewest")),
  rotateDek: ({ world }, client) =>
    client.call("RotateDek", { purpose: world.pick(["raft", "storage"] as const)! }),
  retireDek: ({ history, world }, client) => {
    const key = world.pick(history.now.sidecar.keys)
    return key
      ? RetireDek.run(
          client,
          { keyId: key.id, locksOutClients: world.sim.numbers.below(2) === 0 },
          silent
        )
      : Effect.fail("no key")
  },
  rotateDataKeys: (_, client) => RotateDataKeys.run(client, silent, silent),
  changeKek: changeKek(true),
  callOffKek: changeKek(false),
  removeSlot,
  renewKey: (stage, client) =>
    claiming(
      stage,
      "the fingerprint is a new one",
      RenewKey.run(client),
      (state, { fingerprint }, initial) =>
        fingerprintOf(state) === fingerprint &&
        clusterKeyOf(state)!.createdIndex > initial.applied.index
    ),
  addAccess: ({ world }, client) => {
    const number = world.sim.numbers.below(2)
    return client.call("AccessAdd", {
      name: `app${number}`,
      role: "write",
      prefix: new Uint8Array(),
      pin: identityOf(200 + number).pin
    })
  },
  changeAccess: ({ world }, client) => {
    const number = world.sim.numbers.below(2)
    const [name, prefix] = [`app${number}`, Buffer.from("a/")]
    const otherPrefixes = [{ prefix: Buffer.from("b/"), isReadOnly: false }]
    const pin = identityOf(200 + number).pin
    const readPrefix = ["b/", "c/", "d/"].slice(world.sim.numbers.below(4))
    return Effect.andThen(
      Effect.ignore(
        client.call("AccessAddSeveral", { name, role: "write", prefix, otherPrefixes, pin })
      ),
      Stream.runDrain(GrantAccess.change(client, { name, role: "write", prefix: "a/", readPrefix }))
    )
  },
  removeAccess: ({ world }, client) =>
    client.call("AccessRemove", { name: `app${world.sim.numbers.below(2)}` }),
  openAccess: (_, client) => client.call("AccessOpen"),
  limitHistory: ({ world }, client) =>
    client.call("WatchLimit", { bytes: 2 ** (24 + world.sim.numbers.below(3)) }),
  invite: (stage, client) =>
    Effect.flatMap(client.call("MemberInvite"), ({ join }) => startJoiner(stage, "voter", join)),
  addMember: (stage, client) => {
    const learner = stage.world.sim.numbers.below(2) === 0
    return Effect.flatMap(
      startJoiner(stage, learner ? "learner" : "voter"),
      ({ address, nodeName }) =>
        client.call("MemberAdd", { nodeName, address: Endpoint.format(address), learner })
    )
  },
  promote: ({ history, joiners }, client) => {
    const name = namesOf(history.now).find((name) => joiners.get(name) === "learner")
    if (name === undefined) return Effect.fail("no learner")
    joiners.set(name, "either")
    return client.call("MemberPromote", { nodeName: name })
  },
  remove: (stage, client) =>
    Effect.flatMap(removable(stage), (name) => {
      stage.removedPlainly.add(name)
      return client.call("MemberRemove", { nodeName: name })
    }),
  removeCompromised,
  replace,
  transfer: ({ history, world }, client) =>
    client.call("LeaderTransfer", { nodeName: world.pick(votersOf(history.now))! })
} satisfies Record<string, Task>

export type Theme = ReadonlyArray<keyof typeof tasks>

/** A run draws its tasks from one of these lists, so that related tasks meet often. */
export const themes: ReadonlyArray<Theme> = [
  Object.keys(tasks) as Theme,
  ["encrypt", "encrypt", "scrub", "audit", "upgrade", "rotateDek", "retireDek", "invite"],
  ["changeKek", "changeKek", "callOffKek", "removeSlot", "renewKey", "upgrade", "invite"],
  ["invite", "addMember", "promote", "remove", "removeCompromised", "replace", "transfer"],
  [
    "renewKey",
    "renewKey",
    "addAccess",
    "changeAccess",
    "removeAccess",
    "openAccess",
    "retireDek",
    "upgrade",
    "limitHistory"
  ]
]
