/** What happens to the disks in a run with damage. After each story, the cluster must repair itself. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import type { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import * as RowChecksum from "../../../src/domain/encryption/names/RowChecksum.ts"
import * as StorageEnvelope from "../../../src/domain/encryption/StorageEnvelope.ts"
import type { NodeName } from "../../../src/domain/Ids.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import { Keystore } from "../../../src/services/encryption/Keystore.ts"
import { NodeStatus, unreadyOf } from "../../../src/services/node/NodeStatus.ts"
import { rewrite, type Task, tasks } from "../operators/Tasks.ts"
import { groupId } from "../SimulatedDisk.ts"
import { quietKeys, type Scene } from "./Scene.ts"
import { flips, keysOf } from "./StateFaults.ts"

/** The leader, then the followers. */
function rolesOf({ members, world }: Scene): readonly [string, string, string] {
  const leader = world.cluster.leader()!
  const [one, other] = members.filter((name) => name !== leader)
  return [leader, one!, other!]
}

const rewriteUnderNewKey = (client: Client) =>
  Effect.andThen(client.call("RotateDek", { purpose: "storage" }), rewrite(client))

/** Runs a cutover, a rewrite, a scrub or a change of the membership, which may fail. */
const operate = Effect.fnUntraced(function* (scene: Scene, keeper: string) {
  const { members, stage, world } = scene
  const leaving = world.pick(members.filter((name) => name !== keeper)) as NodeName
  const isEncrypted = stage.history.now.sidecar.raftEnvelopeCutoverIndex !== 0
  const procedures: ReadonlyArray<readonly [string, Task]> = [
    isEncrypted
      ? ["rewrite", (_, client) => rewriteUnderNewKey(client)]
      : ["encrypt", tasks.encrypt],
    isEncrypted ? ["scrub", tasks.scrub] : ["transfer", tasks.transfer],
    members.length > 3
      ? ["remove", (_, client) => client.call("MemberRemove", { nodeName: leaving })]
      : ["addMember", tasks.addMember]
  ]
  const [name, task] = world.pick(procedures)!
  world.log(`${name} begins`)
  const exit = yield* scene.ask(keeper, (client) => task(stage, client, keeper))
  world.log(`${name} ends: ${exit._tag}`)
  if (Exit.isSuccess(exit)) world.findings.reach(name)
})

/** Damage that a member can find alone, during procedures. One founder stays healthy. */
const flipsOn = (share: "one" | "most") =>
  Effect.fnUntraced(function* (scene: Scene) {
    const { stage, world } = scene
    const { below } = world.sim.numbers
    const founders = scene.members
    const keeper = stage.keepers[0]!
    scene.crashCount = 3
    for (let count = 0; count < 3; count++) {
      if (!scene.isAlone) yield* Effect.sleep(below(2_000))
      const procedure = scene.isAlone ? operate(scene, keeper) : Effect.void
      const operating = yield* Effect.forkChild(Effect.delay(procedure, below(60)))
      yield* Effect.sleep(below(120))
      const others = founders.filter((name) => name !== keeper && scene.members.includes(name))
      for (const name of share === "most" ? others : [world.pick(others)!]) {
        if (below(5) === 0) yield* scene.loseFile(name)
        else scene.damage.flip(name, world.pick(flips)!)
      }
      if (below(3) === 0) yield* scene.check()
      yield* Fiber.join(operating)
      yield* scene.repaired
    }
  })

/** Writes a quiet key again. Returns each member's stored key for it, and the row that was there before. */
const overwrite = Effect.fnUntraced(function* (scene: Scene, key: string) {
  const rowsOf = (name: string) => scene.world.disk(name).state.sealedTables.kv
  const copies = scene.members.map((name) => ({ name, old: rowsOf(name).copy() }))
  yield* scene.write(key)
  yield* scene.caughtUp
  return copies.map(({ name, old }) => {
    const value = scene.world.disk(name).tables.kv.get(key)!
    const stored = keysOf(rowsOf(name)).find((each) => rowsOf(name).get(each)!.includes(value))!
    return { name, key: stored, value: old.get(stored) }
  })
})

/** A minority loses a row, or gets its old version back. Only a comparison may be able to see that. */
const staleRows = Effect.fnUntraced(function* (scene: Scene) {
  const { world } = scene
  const { below } = world.sim.numbers
  const rows = yield* overwrite(scene, world.pick(quietKeys)!)
  const victims = rows.splice(
    world.pick([scene.members.indexOf(rolesOf(scene)[0]), below(rows.length)])!,
    (rows.length - 1) / 2
  )
  const isLost = below(2) === 0
  const isOneSilent = below(2) === 0
  world.alarms.mayDiffer = isOneSilent
  for (const row of victims) {
    scene.damage.set(isLost ? "lostRow" : "revertedRow", {
      ...row,
      table: "kv",
      value: isLost ? undefined : row.value
    })
  }
  if (isOneSilent) yield* scene.whileDown(rows[0]!.name, scene.check(rows[1]!.name))
  scene.crashCount = 1
  yield* scene.repaired
  yield* scene.whileDown(rows[0]!.name, scene.check(rows[1]!.name))
})

/** Every copy of a key is damaged. No member stops, the check names the key, and a write repairs it. */
const lastCopies = Effect.fnUntraced(function* (scene: Scene) {
  const { findings } = scene.world
  const key = scene.world.pick(quietKeys)!
  const lives = () => scene.members.map((name) => scene.world.node(name).life).join()
  const before = lives()
  for (const row of yield* overwrite(scene, key)) scene.damage.flip(row.name, "body", row.key)
  const result = yield* scene.check()
  const isNamed = result?.members.every((member) =>
    member.findings.some((finding) => Buffer.from(key).equals(finding.key))
  )
  findings.expect(isNamed === true, "check", () => `it does not name ${key} on every member`)
  yield* scene.read(scene.members[0]!, key)
  yield* Effect.sleep(5_000)
  findings.expect(lives() === before, "lastCopy", () => "a member has stopped without a donor")
  yield* scene.write(key)
})

/** The only donor lacks entries that the rebuilding member has applied, including a change of the members. */
const laggingDonor = Effect.fnUntraced(function* (scene: Scene) {
  const { stage, world } = scene
  const [leader, victim, donor] = rolesOf(scene)
  const peers = () => world.disk(victim).meta.get("note/peers")
  const before = peers()
  world.network.lateMillis.set(world.network.idOf(donor)!, 400)
  yield* Effect.forkChild(scene.ask(leader, (client) => tasks.addMember(stage, client)))
  for (let millis = 0; peers() === before && millis < 5_000; millis++) yield* Effect.sleep(1)
  const countAt = () => world.cluster.applier(victim).members.byId.size
  const count = countAt()
  stage.faults.strike("isolation", leader, 1_000)
  yield* scene.loseFile(victim)
  yield* world.until(() => world.node(victim).phase === "up", "the rebuild ends")
  world.findings.expect(countAt() >= count, "membership", () => `${victim} has forgotten a member`)
  world.network.lateMillis.clear()
})

/** The only sound member is away, while the damaged ones write more entries than a log usually keeps. */
const absentDonor = Effect.fnUntraced(function* (scene: Scene) {
  const donor = scene.stage.keepers[0]!
  const rows = (yield* overwrite(scene, quietKeys[0]!)).filter(({ name }) => name !== donor)
  const absence = Effect.gen(function* () {
    for (const { key, name } of rows) scene.damage.flip(name, "body", key)
    const isMarked = ({ name }: { name: string }) => scene.world.disk(name).mark !== undefined
    yield* scene.world.until(() => rows.every(isMarked), "the scans find the damage")
    yield* Effect.replicateEffect(scene.write(quietKeys[1]!), 60)
  })
  yield* scene.whileDown(donor, absence)
})

/** A member loses its file, and one of its donors has damage that no scan has found yet. */
const damagedDonor = Effect.fnUntraced(function* (scene: Scene) {
  const [leader, victim] = rolesOf(scene)
  scene.damage.flip(leader, scene.world.pick(["key", "header", "body"] as const)!)
  yield* scene.loseFile(victim)
})

/** After an upgrade, only a rebuilt member has checksums. Both kinds of file must copy to the same rows. */
const mixedFormats = Effect.fnUntraced(function* (scene: Scene) {
  const { stage, world } = scene
  const [leader, victim] = rolesOf(scene)
  yield* scene.ask(leader, (client) => client.call("UpgradeToNewest"))
  yield* scene.caughtUp
  yield* scene.loseFile(victim)
  yield* scene.repaired
  yield* scene.ask(leader, rewriteUnderNewKey)
  yield* world.until(() => stage.history.now.resealing !== undefined, "the rewrite's entry")
})

/** A follower's volume goes back in time. It stays out of Raft, also after a restart and in a new term. */
const rolledBackVolume = Effect.fnUntraced(function* (scene: Scene) {
  const { world } = scene
  const [leader, victim, other] = rolesOf(scene)
  const disk = world.disk(victim)
  const copy = disk.copy(world.watch.ofCopies)
  yield* Effect.andThen(scene.write(quietKeys[0]!), scene.caughtUp)
  yield* Effect.sleep(50)
  yield* scene.whileDown(
    victim,
    Effect.delay(
      Effect.sync(() => disk.rollBack(copy)),
      300
    )
  )
  const patience = { invariant: "rollback", millisMax: 5_000 }
  yield* world.until(() => disk.meta.has("note/rollback"), `${victim} notices it`, patience)
  const logOf = () => `${disk.entries.size} ${disk.meta.get("hardState")?.toString("hex")}`
  const before = logOf()
  const transfer = scene.ask(leader, (client) =>
    client.call("LeaderTransfer", { nodeName: other as NodeName })
  )
  yield* scene.whileDown(victim, transfer)
  yield* Effect.sleep(2_000)
  const isReady = unreadyOf(Context.get(world.cluster.services(victim), NodeStatus)) === undefined
  world.findings.expect(
    !isReady && logOf() === before,
    "rollback",
    () => `${victim} takes part again`
  )
  yield* scene.ask(other, (client) => client.call("MemberRemove", { nodeName: victim as NodeName }))
})

/** An entry in a follower's log cannot be decrypted. A rebuild would skip it, so the node must only halt. */
const undecryptableEntry = Effect.fnUntraced(function* (scene: Scene) {
  const { world } = scene
  const [, victim] = rolesOf(scene)
  const disk = world.disk(victim)
  yield* Effect.andThen(scene.write(quietKeys[0]!), scene.caughtUp)
  const { index } = world.cluster.applier(victim).position
  const record = disk.entries.get(index)!
  const entry = Result.getOrThrow(EntryRecord.decode(groupId, index, Buffer.from(record)))
  // Other entries are not sealed. With a new checksum, a change to one of them would be a forgery.
  if (entry.kind !== "normal") return
  entry.data[entry.data.length - 1]! ^= 1
  const store = (bytes: Buffer) =>
    Effect.sync(() => {
      disk.isDamaged = bytes !== record
      if (disk.entries.has(index)) disk.entries.set(index, bytes)
    })
  yield* scene.whileDown(victim, store(EntryRecord.encode(groupId, entry)))
  yield* Effect.sleep(1_500)
  yield* scene.whileDown(victim, store(record))
})

/** One member has a value under another nonce, as earlier releases wrote it. That is not damage. */
const otherNonce = Effect.fnUntraced(function* (scene: Scene) {
  const { cluster } = scene.world
  const { key: stored, name } = scene.world.pick(yield* overwrite(scene, quietKeys[0]!))!
  const [storeKey, value] = [
    Buffer.from(quietKeys[0]!),
    Buffer.from(cluster.disk(name).tables.kv.get(quietKeys[0]!)!)
  ]
  const { get: keys } = Context.get(cluster.services(name), Keystore)
  const header = Result.getOrThrow(Value.decode(value))
  const place = { groupId, storeKey, revision: header.revision }
  const plaintext = Result.getOrThrow(StorageEnvelope.open({ ...place, keys }, header.bytes))
  const active = keys(cluster.applier(name).sidecar.active.storage)!
  const key: DataKey = Object.create(active, {
    material: { value: active.material },
    nonceOf: { value: () => Buffer.alloc(12) }
  })
  StorageEnvelope.sealInto(value, Value.headerBytesOf(header), { ...place, key }, plaintext)
  const row = RowChecksum.added({ table: "kv", key: Buffer.from(stored, "latin1"), value })
  scene.damage.write(name, "kv", stored, Buffer.from(row.value!))
  // Nor is a row that the members write at different moments.
  let isChecked = false
  const writing = yield* Effect.forkChild(
    Effect.repeat(scene.write(quietKeys[1]!), { until: () => isChecked })
  )
  scene.world.network.lateMillis.set(cluster.memberId(rolesOf(scene)[1]), 20)
  yield* scene.check()
  isChecked = true
  yield* Fiber.join(writing)
  scene.world.network.lateMillis.clear()
  yield* Effect.andThen(scene.checkedClean, scene.read(name, quietKeys[0]!))
  // After a crash, `names` would report this row, because the node did not write it.
  yield* overwrite(scene, quietKeys[0]!)
  cluster.disk(name).state.flush()
})

/** A sealed file has a row without a name. Only the count of rows shows it, and every copy fails on that. */
const strayRow = Effect.fnUntraced(function* (scene: Scene) {
  const name = scene.world.pick(scene.members)!
  scene.damage.set("key", { name, table: "kv", key: "stray!", value: Buffer.alloc(40) })
  yield* scene.ask(name, (client) => client.snapshotSave(() => Effect.void))
})

/** A condition reads a follower's damaged value before a scan finds it. */
const damagedCondition = Effect.fnUntraced(function* (scene: Scene) {
  const rows = yield* overwrite(scene, quietKeys[0]!)
  const [, victim] = rolesOf(scene)
  scene.damage.flip(victim, "body", rows.find(({ name }) => name === victim)!.key)
  yield* scene.write(quietKeys[0]!, true)
})

export const stories = {
  oneMember: flipsOn("one"),
  mostMembers: flipsOn("most"),
  staleRows,
  lastCopies,
  laggingDonor,
  damagedDonor,
  mixedFormats,
  rolledBackVolume,
  undecryptableEntry,
  otherNonce,
  strayRow,
  damagedCondition,
  absentDonor
} satisfies Record<string, (scene: Scene) => Effect.Effect<void>>

export type Name = keyof typeof stories

/** These stories need no calm cluster, so they can run beside other faults. */
export const undirected: ReadonlyArray<Name> = ["oneMember", "oneMember", "mostMembers"]

/** Seeds take these in turn. The stories with the most choices come more often. */
export const turns: ReadonlyArray<Name> = [
  ...(Object.keys(stories) as ReadonlyArray<Name>),
  ...(["oneMember", "staleRows"] as const)
]
