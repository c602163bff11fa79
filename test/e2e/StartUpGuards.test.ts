/**
 * SPEC §17, with a real process: a node refuses an invalid directory with one sentence and exit code 1,
 * before it opens any port. The test occupies both ports, so a node that tried to open one would report
 * that error instead.
 */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { assert, layer } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Record from "../../src/domain/base/bytes/Record.ts"
import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import * as SidecarState from "../../src/domain/encryption/SidecarState.ts"
import * as WrappedDek from "../../src/domain/encryption/WrappedDek.ts"
import type { LogIndex, StateGeneration, Term } from "../../src/domain/Ids.ts"
import * as SnapshotPointer from "../../src/domain/replication/log/SnapshotPointer.ts"
import * as SnapshotPointerRecord from "../../src/domain/replication/log/SnapshotPointerRecord.ts"
import * as Position from "../../src/domain/replication/raft/Position.ts"
import * as FormatVersion from "../../src/domain/storage/FormatVersion.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import { heldAddress } from "../support/Ports.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { serve, stop } = Process
const { environments, replace } = StoppedDirectory

type Phase = 0 | 1 | 2

/** A stopped node for each phase, and a node of another cluster. */
class Stopped extends Context.Service<
  Stopped,
  {
    readonly phases: Readonly<Record<Phase, string>>
    readonly otherCluster: string
    readonly kekFile: string
    readonly otherKekFile: string
  }
>()("test/Stopped") {
  static readonly layer = Layer.effect(
    Stopped,
    Effect.gen(function* () {
      const options = yield* Process.freshInPlaintext
      const { directory } = options
      const phases = { 0: `${directory}-0`, 1: `${directory}-1`, 2: `${directory}-2` }
      for (const phase of [0, 1, 2] as const) {
        const node = yield* serve(options)
        const client = yield* PlainClient.connect(node.endpoint)
        if (phase === 1) yield* client.call("EnableStorageEnvelope")
        if (phase === 2) yield* client.call("EnableRaftEnvelope")
        yield* client.put(`phase ${phase}`, "value")
        yield* stop(node, "SIGTERM")
        yield* replace(phases[phase], directory)
      }
      const other = yield* Process.fresh
      yield* stop(yield* serve(other), "SIGTERM")
      return {
        phases,
        otherCluster: other.directory,
        kekFile: options.kekFile,
        otherKekFile: other.kekFile
      }
    })
  )
}

/** The options for `serve`. If `kekFile` is `undefined`, no KEK is passed. */
interface Start {
  readonly directory: string
  readonly kekFile: string | undefined
  readonly nodeName: string
}

interface Spoiling {
  readonly what: string
  readonly phase: Phase
  /** Damages the directory. */
  readonly spoil?: (directory: string, stopped: Stopped["Service"]) => Effect.Effect<void, unknown>
  /** Overrides the correct start options. */
  readonly start?: Partial<Start>
  readonly says: RegExp
}

const singleton = Buffer.of(0)
const laterLog = FormatVersion.newest.log + 1
const formatKey = Buffer.from("formatVersion")
const logTables = ["entries", "meta", "local"] as const
const stateTables = ["kv", "sidecar", "applied", "meta"] as const

const rewriteLog = (
  directory: string,
  edit: Parameters<typeof StoppedDirectory.rewriteTables<(typeof logTables)[number]>>[1]
) => StoppedDirectory.rewriteTables({ directory, environment: "log", tables: logTables }, edit)

const rewriteState = (
  directory: string,
  edit: Parameters<typeof StoppedDirectory.rewriteTables<(typeof stateTables)[number]>>[1]
) => StoppedDirectory.rewriteTables({ directory, environment: "state", tables: stateTables }, edit)

/** Edits the sidecar, and updates its checksum both in its own record and in `applied`. */
const falsifySidecar = (directory: string, edit: (body: Buffer) => void) =>
  rewriteState(directory, ({ applied, sidecar }) => {
    const body = Buffer.from(sidecar.get(singleton)!.subarray(0, -Record.checksumBytes))
    edit(body)
    const record = Record.encode({ label: "sidecar", groupId }, body)
    sidecar.put(singleton, record)
    const progress = Buffer.from(applied.get(singleton)!.subarray(0, -Record.checksumBytes))
    progress.writeUInt32BE(Record.checksumIn(record), progress.length - 4)
    applied.put(singleton, Record.encode({ label: "applied", groupId }, progress))
  })

/** The offsets of the active key ids in a sidecar, after the version and the cluster id (SPEC §8). */
const activeStorageAt = 17
const activeRaftAt = 21

const entryKey = (index: number): Buffer => {
  const key = Buffer.alloc(8)
  key.writeBigUInt64BE(BigInt(index))
  return key
}

const spoilings: ReadonlyArray<Spoiling> = [
  {
    what: "sealed values beside a sidecar in which sealing is off",
    phase: 1,
    spoil: (directory) =>
      StoppedDirectory.rewriteReplicatedState(directory, (state) => {
        state.sidecar = { ...state.sidecar, storageEnvelopeIndex: 0 as LogIndex }
      }),
    says: /holds a sealed value, but its encryption state says that encryption was never enabled/
  },
  {
    what: "registered writers beside a sidecar of phase 0",
    phase: 1,
    spoil: (directory) =>
      StoppedDirectory.rewriteReplicatedState(directory, (state) => {
        state.sidecar = SidecarState.initial(state.sidecar.clusterId)
      }),
    says: /holds a registration for log encryption, but its encryption state says/
  },
  {
    what: "data keys, but no KEK",
    phase: 1,
    start: { kekFile: undefined },
    says: /cannot load the key-encryption key of node \S+ from .* \(notConfigured\)/
  },
  {
    what: "an encrypted log, but no KEK",
    phase: 2,
    start: { kekFile: undefined },
    says: /cannot load the key-encryption key of node \S+ from .* \(notConfigured\)/
  },
  {
    what: "an applied index above the log's last index",
    phase: 0,
    spoil: (directory) =>
      StoppedDirectory.rewriteReplicatedState(directory, (state) => {
        state.applied = { ...state.applied, index: 1000 as LogIndex }
      }),
    says: /the state is at entry 1000, but the log holds entries 1 to \d+; mount the right disks/
  },
  {
    what: "an applied index below what the log can replay from",
    phase: 0,
    spoil: (directory) =>
      Effect.gen(function* () {
        yield* rewriteLog(directory, ({ entries, meta }) => {
          const pointer = { ...SnapshotPointer.initial, index: 2 as LogIndex, term: 1 as Term }
          for (const index of [1, 2]) entries.remove(entryKey(index))
          meta.put(StoppedDirectory.pointerKey, SnapshotPointerRecord.encode(groupId, pointer))
        })
        yield* StoppedDirectory.rewriteReplicatedState(directory, (state) => {
          state.applied = { ...state.applied, index: 1 as LogIndex }
        })
      }),
    says: /the state is at entry 1, but the log holds entries 3 to \d+/
  },
  {
    what: "a sidecar that is older than the rest of the state",
    phase: 2,
    spoil: (directory, { phases }) =>
      Effect.gen(function* () {
        let earlier: Buffer = Buffer.alloc(0)
        const before = `${directory}-before`
        yield* replace(before, phases[1])
        yield* rewriteState(before, ({ sidecar }) => {
          earlier = Buffer.from(sidecar.get(singleton)!)
        })
        yield* rewriteState(directory, ({ sidecar }) => void sidecar.put(singleton, earlier))
      }),
    says: /does not match its applied index \d+/
  },
  {
    what: "an active key id that has no DEK in the sidecar",
    phase: 2,
    spoil: (directory) =>
      falsifySidecar(directory, (body) =>
        body.writeUInt32BE((body.readUInt32BE(activeRaftAt) ^ 1) >>> 0, activeRaftAt)
      ),
    says: /contradicts itself \(activeKeyMissing, key \d+\)/
  },
  {
    what: "the ids of the active storage and raft DEKs swapped",
    phase: 2,
    spoil: (directory) =>
      falsifySidecar(directory, (body) => {
        const raft = body.readUInt32BE(activeRaftAt)
        body.copyWithin(activeRaftAt, activeStorageAt, activeRaftAt)
        body.writeUInt32BE(raft, activeStorageAt)
      }),
    says: /contradicts itself \(activeKeyOfWrongPurpose, key \d+\)/
  },
  {
    what: "that its data directory belongs to a node of another name",
    phase: 0,
    start: { nodeName: "b" },
    says: /belongs to node a, not to b/
  },
  {
    what: "the state of another cluster",
    phase: 0,
    spoil: (directory, { otherCluster }) =>
      replace(environments(directory).state, environments(otherCluster).state),
    says: /belongs to cluster [0-9a-f]{32}, but the log belongs to cluster [0-9a-f]{32}/
  },
  {
    what: "a log of a later release",
    phase: 2,
    spoil: (directory) =>
      rewriteLog(
        directory,
        ({ meta }) => void meta.put(formatKey, FormatVersion.encode("log", groupId, laterLog))
      ),
    says: new RegExp(
      `the log on disk has format version ${laterLog}, but this release supports only versions up to ${laterLog - 1}`
    )
  },
  {
    what: "a state of a later release",
    phase: 2,
    spoil: (directory) =>
      rewriteState(
        directory,
        ({ meta }) => void meta.put(formatKey, FormatVersion.encode("state", groupId, 7))
      ),
    says: /the state on disk has format version 7, but this release supports only versions up to 4/
  },
  {
    what: "a snapshot without a cutover, but a state that is cut over",
    phase: 2,
    spoil: (directory) => StoppedDirectory.pointLog(directory, () => ({ cutover: 0 as LogIndex })),
    says: /at index \d+ has cutover index 0, but the state at index \d+ has [1-9]\d*; restore this node/
  },
  {
    what: "a snapshot whose cutover index differs from the state's",
    phase: 2,
    spoil: (directory) =>
      StoppedDirectory.pointLog(directory, (own) => ({ cutover: Position.before(own) })),
    says: /at index \d+ has cutover index \d+, but the state at index \d+ has \d+; restore this node/
  },
  {
    what: "a snapshot with a cutover, but a state that is not cut over",
    phase: 0,
    spoil: (directory) => StoppedDirectory.pointLog(directory, () => ({ cutover: 2 as LogIndex })),
    says: /at index \d+ has cutover index 2, but the state at index \d+ has 0; restore this node/
  },
  {
    what: "a log that points to a state which is gone",
    phase: 0,
    spoil: (directory) =>
      StoppedDirectory.pointLog(directory, () => ({ generation: 3 as StateGeneration })),
    says: /cannot be used \(open state\): .*damaged \(it is missing, or its disk is not mounted\); .*if it is on disk, replace this node/
  },
  {
    what: "a gap in the log",
    phase: 2,
    spoil: (directory) => rewriteLog(directory, ({ entries }) => void entries.remove(entryKey(3))),
    says: /log entry \d+ of group 0 is damaged/
  }
]

/** Makes a copy of a stopped node, which a test may damage. */
const copyOf = Effect.fnUntraced(function* (from: string) {
  const copy = join(yield* Process.temporaryDirectory, "data")
  mkdirSync(copy, { mode: 0o700 })
  for (const name of ["log", "state"]) yield* replace(join(copy, name), join(from, name))
  return copy
})

const startOn = Effect.fnUntraced(function* ({ directory, kekFile, nodeName }: Start) {
  return yield* Process.sealogProcess(
    ...["serve", "--data-dir", directory, "--name", nodeName],
    ...["--listen", yield* heldAddress, "--metrics-listen", yield* heldAddress],
    ...(kekFile === undefined ? [] : ["--kek-file", kekFile])
  )
})

layer(Stopped.layer, { excludeTestServices: true })("sealog serve (SPEC §17)", (it) => {
  it.effect.each(spoilings)("refuses to start if it finds $what", ({ phase, says, spoil, start }) =>
    Effect.gen(function* () {
      const stopped = yield* Stopped
      const directory = yield* copyOf(stopped.phases[phase])
      if (spoil !== undefined) yield* spoil(directory, stopped)
      const right = { directory, kekFile: stopped.kekFile, nodeName: "a" }
      Process.assertRefused(yield* startOn({ ...right, ...start }), says)
    })
  )

  it.effect(
    "refuses to start with another KEK, and names exactly the DEKs that it cannot unwrap",
    () =>
      Effect.gen(function* () {
        const { kekFile, otherKekFile, phases } = yield* Stopped
        const directory = yield* copyOf(phases[2])
        const { sidecar } = yield* StoppedDirectory.replicatedState(directory)
        const ids = sidecar.keys.map(({ id }) => id)
        assert.lengthOf(ids, 2)
        const wrong = yield* startOn({ directory, kekFile: otherKekFile, nodeName: "a" })
        Process.assertRefused(wrong, new RegExp(`cannot decrypt data keys ${ids.join(", ")};`))

        const { row } = yield* StoppedDirectory.raftDek(directory, kekFile)
        const wrapped = WrappedDek.wrap(
          StoppedDirectory.kekOf(otherKekFile),
          new DataKey(row, Buffer.alloc(32, 9))
        )
        yield* StoppedDirectory.rewriteReplicatedState(directory, (state) => {
          const keys = sidecar.keys.map((key) => (key.id === row.id ? { ...key, wrapped } : key))
          state.sidecar = { ...state.sidecar, keys }
        })
        const one = yield* startOn({ directory, kekFile, nodeName: "a" })
        Process.assertRefused(one, new RegExp(`cannot decrypt data keys ${row.id};`))
      })
  )

  it.effect("passes every start-up check if its data directory is intact", () =>
    Effect.gen(function* () {
      const { kekFile, phases } = yield* Stopped
      for (const phase of [0, 2] as const) {
        const directory = yield* copyOf(phases[phase])
        const ended = yield* startOn({ directory, kekFile, nodeName: "a" })
        Process.assertRefused(ended, /cannot listen on .*EADDRINUSE/)
      }
    })
  )
})
