/**
 * The stored records of runners and of their machine numbers (SPEC §24).
 *
 * Each runner has two keys, `runner/ADDRESS` and `machine/NUMBER`. Both start out attached to the runner's
 * lease. Updating the runner's health detaches the `runner/` key from the lease, because the update may come
 * from a client that cannot use that lease. So only the `machine/` key shows reliably whether the runner is
 * alive.
 * Proof: `test/layers/library/effect-cluster/RunnerTable.test.ts`.
 */

import * as Effect from "effect/Effect"
import type { LeaseId } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as MachineNumbers from "./MachineNumbers.ts"
import {
  attemptsMax,
  bytesOf,
  Contended,
  decodeJson,
  encodeJson,
  entriesOf,
  exists,
  putJson,
  remove,
  repeated,
  type Store,
  textOf,
  valuesOf
} from "./Records.ts"
import { unchanged, type Write } from "./Writes.ts"

interface RunnerRecord {
  readonly runner: string
  readonly isHealthy: boolean
  readonly machineId: number
  /** The field is absent if an earlier Sealog release registered the runner. Such a record never expires. */
  readonly lease?: LeaseId
}

const keysUnder = (prefix: string) => ({
  runner: (address: string) => bytesOf(`${prefix}runner/${address}`),
  machine: (machineId: number | "") => bytesOf(`${prefix}machine/${machineId}`),
  history: bytesOf(`${prefix}machine-history`)
})
type Keys = ReturnType<typeof keysUnder>

const emptyWrite: Write = { compares: [], operations: [] }

export const make = Effect.fnUntraced(function* (prefix: string) {
  const store = yield* KvStore
  const keys = keysUnder(prefix)
  const { allocate, list } = makeListing(store, keys)

  /** Updates a record, and retries if another process writes the record first. */
  const update = Effect.fnUntraced(function* <A, E>(
    address: string,
    plan: (record: RunnerRecord | undefined) => Effect.Effect<Write & { readonly result: A }, E>
  ) {
    const key = keys.runner(address)
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const entry = yield* store.get(key)
      const { compares, operations, result } = yield* plan(entry && recordOf(entry))
      if (operations.length === 0) return result
      const { succeeded } = yield* store.txn({
        compares: [...unchanged(key, entry), ...compares],
        onSuccess: operations,
        onFailure: []
      })
      if (succeeded) return result
    }
    return yield* new Contended({ what: `the record of runner ${address}` })
  })

  /**
   * Builds a write that frees the runner's machine number. The write has no operations if the number is no
   * longer assigned to this runner.
   */
  const freeNumber = Effect.fnUntraced(function* (address: string, record?: RunnerRecord) {
    if (record === undefined) return emptyWrite
    const key = keys.machine(record.machineId)
    const entry = yield* store.get(key)
    if (entry === undefined || textOf(entry.value) !== address) return emptyWrite
    return { compares: unchanged(key, entry), operations: [remove(key)] }
  })

  return {
    list,
    /**
     * Stores the record, and returns the runner's machine number. A runner with a new lease gets a new
     * number.
     */
    put: (address: string, fields: Required<Omit<RunnerRecord, "machineId">>) =>
      update(
        address,
        Effect.fnUntraced(function* (record) {
          const { lease } = fields
          const isRepeated = record?.lease === lease
          const { machineId, ...allocation } = isRepeated
            ? { ...emptyWrite, machineId: record.machineId }
            : yield* allocate
          const release = isRepeated ? emptyWrite : yield* freeNumber(address, record)
          const value = encodeJson({ ...fields, machineId })
          return {
            compares: [...allocation.compares, ...release.compares],
            operations: [
              ...allocation.operations,
              ...release.operations,
              { _tag: "Put", key: keys.runner(address), value, lease },
              { _tag: "Put", key: keys.machine(machineId), value: bytesOf(address), lease }
            ] as const,
            result: machineId
          }
        })
      ),
    remove: (address: string) =>
      update(address, (record) =>
        Effect.map(freeNumber(address, record), ({ compares, operations }) => ({
          compares,
          operations: record === undefined ? [] : [remove(keys.runner(address)), ...operations],
          result: undefined
        }))
      ),
    setHealth: (address: string, isHealthy: boolean) =>
      update(address, (record) =>
        Effect.succeed({
          compares: [],
          operations:
            record === undefined || record.isHealthy === isHealthy
              ? []
              : [putJson(keys.runner(address), { ...record, isHealthy })],
          result: undefined
        })
      )
  }
})

const recordOf = decodeJson<RunnerRecord>

function makeListing(store: Store, keys: Keys) {
  const scan = (prefix: Uint8Array) =>
    Effect.map(entriesOf(store, { _tag: "Prefix", prefix }), ({ entries }) =>
      entries.map((entry) => ({ entry, name: textOf(entry.key.subarray(prefix.length)) }))
    )

  /**
   * Returns the live runners. Also deletes the records of dead runners, because earlier Sealog releases would
   * treat those runners as alive.
   */
  const list = Effect.gen(function* () {
    const rows = yield* scan(keys.runner(""))
    const records = rows.map(({ entry, name }) => ({ ...recordOf(entry), address: name, entry }))
    const machineKeys = records.map((record) => keys.machine(record.machineId))
    const machines = yield* repeated(valuesOf(store, machineKeys))
    const holders = machines.map((machine) => machine && textOf(machine.value))
    const liveRunners: Array<RunnerRecord & { readonly address: string }> = []
    for (const [at, { entry, ...record }] of records.entries()) {
      if (record.lease === undefined || holders[at] === record.address) liveRunners.push(record)
      else {
        const removal = { compares: unchanged(entry.key, entry), onSuccess: [remove(entry.key)] }
        // Ignore a failed removal: the list is still correct, and the next call tries again.
        yield* Effect.ignore(store.txn({ ...removal, onFailure: [] }))
      }
    }
    return liveRunners
  })

  /** Returns the next machine number, and a write that marks the number as used. */
  const allocate = Effect.gen(function* () {
    const [history, machines, runners] = yield* Effect.all(
      [store.get(keys.history), scan(keys.machine("")), scan(keys.runner(""))],
      { concurrency: 3 }
    )
    // A number is taken if it has a `machine/` key or appears in a runner's record. The records matter
    // because a runner on an earlier Sealog release keeps using its number after the `machine/` key expires.
    const takenNumbers = new Set([
      ...machines.map(({ name }) => Number(name)),
      ...runners.map(({ entry }) => recordOf(entry).machineId)
    ])
    const next = MachineNumbers.next(
      history ? decodeJson<Array<number>>(history) : [],
      takenNumbers
    )
    if (next === undefined) return yield* new TooManyRunners()
    return {
      machineId: next.machineId,
      compares: [...unchanged(keys.history, history), exists(keys.machine(next.machineId), false)],
      operations: [putJson(keys.history, next.history)]
    }
  })

  return { allocate, list }
}

class TooManyRunners extends ReadableError.Tagged("TooManyRunners") {
  override get message(): string {
    return `cannot register the runner: all ${MachineNumbers.countMax} machine numbers are taken, and each runner needs its own; stop or unregister some runners`
  }
}
