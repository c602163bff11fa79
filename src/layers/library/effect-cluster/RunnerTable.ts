/**
 * Registers the runners of this process, each under a lease, and lists all runners of an Effect cluster.
 *
 * No two registered runners have the same machine number.
 * Proof: `test/layers/library/effect-cluster/RunnerTable.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import { failing } from "./Records.ts"
import * as RunnerLeases from "./RunnerLeases.ts"
import * as RunnerRecords from "./RunnerRecords.ts"

interface Registration {
  lease?: RunnerLeases.Lease | undefined
  /** The machine number that `register` returned for this runner. */
  machineId?: number
}

export const make = Effect.fnUntraced(function* (prefix: string) {
  const records = yield* RunnerRecords.make(prefix)
  const leases = yield* RunnerLeases.make
  const oneAtATime = yield* Semaphore.make(1)
  const registrations = new Map<string, Registration>()

  const keepAlive = Effect.fnUntraced(function* (address: string) {
    const registration = registrations.get(address)
    const lease = registration?.lease
    if (registration === undefined || lease === undefined) return
    if (!(yield* leases.renew(lease)) && registration.lease === lease)
      registration.lease = undefined
  })

  const register = Effect.fnUntraced(
    function* (address: string, runner: string, isHealthy: boolean) {
      const registration = registrations.get(address) ?? {}
      registrations.set(address, registration)
      yield* keepAlive(address)
      registration.lease ??= yield* leases.grant
      registration.machineId = yield* Effect.tapErrorTag(
        records.put(address, { runner, isHealthy, lease: registration.lease.leaseId }),
        "LeaseUnknown",
        () => Effect.sync(() => registrations.set(address, {}))
      )
      return registration.machineId
    },
    Effect.retry({ while: ({ _tag }) => _tag === "LeaseUnknown", times: 1 }),
    oneAtATime.withPermits(1),
    failing
  )

  const unregister = Effect.fnUntraced(function* (address: string) {
    const registration = registrations.get(address)
    // Forget the lease before revoking it, because the revocation may be applied even if `revoke` fails.
    if (registration !== undefined) registrations.set(address, {})
    if (registration?.lease !== undefined) yield* leases.revoke(registration.lease)
    yield* records.remove(address)
    registrations.delete(address)
  }, failing)

  /**
   * Lists the live runners. Omits a local runner if its stored machine number differs from the number that
   * `register` last returned. The omission makes Effect register the runner again and get the right number.
   */
  const getRunners = Effect.map(failing(records.list), (liveRunners) =>
    liveRunners.flatMap(({ address, isHealthy, machineId, runner }) => {
      const registration = registrations.get(address)
      return registration === undefined || registration.machineId === machineId
        ? [[runner, isHealthy] as const]
        : []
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
