/** Three instances under seeded faults end up with one holder, and report only real losses (SPEC §25). */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import * as Seat from "../../../../src/domain/replication/postgres/Seat.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { type Service, simulate } from "./SimulatedService.ts"

const intact = { requiresIntactLog: true }

/** Each fault lasts until its effect ends. Only `rollback` loses acknowledged writes. */
function faultsOf(service: Service, instances) {
  const { below } = service.sim.numbers
  const aWhile = Effect.suspend(() => Effect.sleep(below(below(8) === 0 ? 80_000 : 15_000)))
  const replace = (end: string) =>
    function* (place: number) {
      yield* instances[place][end]
      instances[place] = yield* service.start(intact)
    }
  const forAWhile = (begin, end) =>
    function* (place: number) {
      const instance = instances[place]
      begin(instance)
      yield* Effect.forkChild(
        Effect.map(aWhile, () => instances.includes(instance) && end(instance))
      )
    }
  return {
    stop: replace("stop"),
    kill: replace("kill"),
    pause: forAWhile(
      ({ awake }) => awake.closeUnsafe(),
      ({ awake }) => awake.openUnsafe()
    ),
    replica: forAWhile(
      (instance) => Object.assign(instance, { replica: service.replica() }),
      (instance) => Object.assign(instance, { replica: undefined })
    ),
    *hang() {
      const holder = instances.find(({ node }) => node !== undefined)
      if (holder === undefined) return
      yield* Effect.andThen(holder.disk.close, aWhile)
      yield* holder.disk.open
    },
    *outage() {
      service.database.fallSilent()
      yield* aWhile
      service.database.answerAgain()
    },
    *failover() {
      const promote = service.loseStandby()
      yield* aWhile
      const place = instances.findIndex(({ node }) => node !== undefined)
      if (place >= 0 && below(2) === 0) yield* replace("kill")(place)
      promote()
    },
    *rollback() {
      const restore = service.backup()
      yield* aWhile
      restore()
    }
  }
}

function* story(service: Service, hasRollback: boolean) {
  const { below } = service.sim.numbers
  const instances = [
    yield* service.holder(),
    yield* service.start(intact),
    yield* service.start(intact)
  ]
  const everyInstance = new Set(instances)
  const holders = () => instances.filter(({ node }) => node !== undefined)
  const errors = () => [...everyInstance].flatMap(({ error }) => error ?? [])
  const acknowledged = []
  let keyCount = 0
  const write = Effect.suspend(() => {
    const key = `k${keyCount++}`
    const holder = holders().find(({ awake }) => awake.isOpen())
    return Effect.ignore(
      holder?.put(key).pipe(Effect.map(() => acknowledged.push(key))) ?? Effect.void
    )
  })
  yield* Effect.forkChild(Effect.forever(Effect.delay(Effect.forkChild(write), 1_500)))

  const { rollback, ...others } = faultsOf(service, instances)
  const faults = Object.values(others)
  service.lateOnceIn = 15
  for (let count = 0; count < 12; count++) {
    if (count === 8) expect(errors(), "a sound database ends no instance").toEqual([])
    yield* hasRollback && count === 8 ? rollback() : faults[below(faults.length)](below(3))
    for (const instance of instances) everyInstance.add(instance)
    yield* Effect.sleep(below(6_000))
  }
  service.lateOnceIn = 0
  for (const instance of instances)
    yield* Object.assign(instance, { replica: undefined }).awake.open
  yield* Effect.sleep(4 * Seat.lifetimeMillis)

  const unexpected = errors().filter(({ _tag }) => !hasRollback || _tag !== "WritesLost")
  expect(unexpected, "a sound database ends no instance").toEqual([])
  if (errors().some(({ record }) => record === "stored"))
    expect(holders().length, "nothing serves after a recorded loss").toBe(0)
  if (errors().length > 0) instances.push(yield* service.start(service.accepting))
  yield* Effect.sleep(1.5 * Seat.lifetimeMillis)
  const { lead } = service.head
  yield* Effect.sleep(1.5 * Seat.lifetimeMillis)
  expect([holders().length, service.head.lead], "one instance holds the log").toEqual([1, lead])
  yield* holders()[0].put("last")
  for (const key of hasRollback ? [] : [...acknowledged])
    expect(yield* holders()[0].get(key)).toBe("1")

  const [stuck] = holders()
  instances.push(yield* service.standby())
  yield* stuck.disk.close
  yield* Effect.sleep(2 * Seat.lifetimeMillis)
  expect(stuck.node, "a holder whose disk hangs gives way").toBeUndefined()
  expect(yield* holders()[0].get("last")).toBe("1")
  yield* stuck.disk.open
}

const seeds = (count: number) => Array.from({ length: count }, (_, at) => at + 1)

it.each(seeds(seedCount({ few: 4, all: 24 })))(
  "three instances outlast the faults of seed %i",
  (seed) => simulate(seed, (service) => story(service, seed % 2 === 0))
)

const bugs = {
  "a beat names the last visible entry": (service: Service) => {
    service.wrapSeat = (store) => ({
      ...store,
      keep: ({ body, expected }) => {
        const last = JSON.stringify(service.database.moment().get("log").head.last)
        return store.keep({ expected, body: body.replace(/"last":{.*?}/, `"last":${last}`) })
      }
    })
  },
  "a replica confirms a loss": (service: Service) => {
    service.wrapLog = (log, instance) => ({
      ...log,
      confirm: (lead, seen) => (instance.replica ?? log).confirm(lead, seen)
    })
  }
}

it.each(Object.entries(bugs))("the seeds catch this bug: %s", (_, plant) => {
  const search = () => {
    for (const seed of seeds(30)) {
      simulate(seed, (service) => {
        plant(service)
        return story(service, false)
      })
    }
  }
  expect(search).toThrow("a sound database ends no instance")
})
