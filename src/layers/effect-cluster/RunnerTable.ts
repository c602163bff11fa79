/**
 * Registers the runners of this process, each under a lease, and lists all runners of an Effect cluster.
 *
 * What must never happen: two runners with one machine number. Proof:
 * `test/layers/effect-cluster/RunnerTable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import { failing } from "./Records.ts"
import * as RunnerLeases from "./RunnerLeases.ts"
import * as RunnerRecords from "./RunnerRecords.ts"

interface Registration {
  lease?: RunnerLeases.Lease | undefined
  /** The number that `register` has returned. */
  machineId?: number
}

export const make = Effect.fnUntraced(function* (prefix: string) {
  const records = yield* RunnerRecords.make(prefix)
  const leases = yield* RunnerLeases.make
  const oneAtATime = yield* Semaphore.make(1)
  const registrations = new Map<string, Registration>()

  const keepAlive = Effect.fnUntraced(function* (address: string) {
    const own = registrations.get(address)
    const lease = own?.lease
    if (own === undefined || lease === undefined) return
    if (!(yield* leases.renew(lease)) && own.lease === lease) own.lease = undefined
  })

  const register = Effect.fnUntraced(
    function* (address: string, runner: string, isHealthy: boolean) {
      const own = registrations.get(address) ?? {}
      registrations.set(address, own)
      yield* keepAlive(address)
      own.lease ??= yield* leases.grant
      own.machineId = yield* Effect.tapErrorTag(
        records.put(address, { runner, isHealthy, lease: own.lease.leaseId }),
        "LeaseUnknown",
        () => Effect.sync(() => registrations.set(address, {}))
      )
      return own.machineId
    },
    Effect.retry({ while: ({ _tag }) => _tag === "LeaseUnknown", times: 1 }),
    oneAtATime.withPermits(1),
    failing
  )

  const unregister = Effect.fnUntraced(function* (address: string) {
    const own = registrations.get(address)
    // Forget the lease first: the revocation may be applied even if this call fails.
    if (own !== undefined) registrations.set(address, {})
    if (own?.lease !== undefined) yield* leases.revoke(own.lease)
    yield* records.remove(address)
    registrations.delete(address)
  }, failing)

  /**
   * Effect registers a runner and sets its number only while the runner is missing from the list. So a
   * process does not list its own runner until `register` has returned the stored number.
   */
  const getRunners = Effect.map(failing(records.list), (living) =>
    living.flatMap(({ address, isHealthy, machineId, runner }) => {
      const own = registrations.get(address)
      return own === undefined || own.machineId === machineId ? [[runner, isHealthy] as const] : []
    })
  )

  return {
    getRunners,
    register,
    unregister,
    keepAlive: (address: string) => failing(keepAlive(address)),
    setRunnerHealth: (address: string, isHealthy: boolean) =>
      failing(records.setHealth(address, isHealthy))
  }
})
