/** The seat passes on only when its holder is gone, and then stays with one instance (SPEC §25). */
import { describe, expect, it } from "vitest"
import * as Seat from "../../../../src/domain/replication/postgres/Seat.ts"
import { seedCount } from "../../../support/SeedCount.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const idOf = (count: number) => count.toString(16).padStart(2 * Seat.holderBytes, "0")
const holderOf = (body: string) => body.slice(0, 2 * Seat.holderBytes)
const stepMillis = 50
const faultsMillis = 120_000

/** The conditions of the two statements. `SeatSql.test.ts` shows that PostgreSQL has the same. */
const sound = {
  ...Seat,
  mayKeep: (stored: string, body: string) => stored.startsWith(holderOf(body)) && stored < body
}
type Rules = typeof sound

interface Instance {
  id: string
  beat: number
  watch: Seat.Watch
  isHolder: boolean
  nextMillis: number
}

/**
 * Three instances share a seat through outages, late statements and pauses. Then the faults end. Unless
 * `harmsHolder` is set, the holder is never paused, killed or stopped. Returns the violations.
 */
function simulate(seed: number, harmsHolder: boolean, rules: Rules = sound): Array<string> {
  const { below } = seededNumbers(seed)
  const violations: Array<string> = []
  const written = new Set<string>()
  const takeovers: Array<number> = []
  const late: Array<{ atMillis: number; run: () => boolean }> = []
  let [stored, ids, now, downUntil] = [Seat.absent, 0, 0, 0]
  const fresh = (): Instance => ({
    id: idOf(++ids),
    beat: 0,
    watch: Seat.unwatched,
    isHolder: false,
    nextMillis: now + below(500)
  })
  const write = (body: string, isAllowed: () => boolean) => {
    const run = () => {
      if (!isAllowed()) return false
      if (written.has(body)) violations.push(`at ${now}, a body was written twice`)
      if (holderOf(body) !== holderOf(stored)) takeovers.push(now)
      written.add(body)
      stored = body
      return true
    }
    if (now < downUntil) return undefined
    if (now >= faultsMillis || below(12) > 0) return run()
    // No answer: the statement has run, runs late, or both.
    if (below(2) === 0) run()
    late.push({ atMillis: Math.min(now + below(15_000), faultsMillis), run })
    return undefined
  }
  const keep = (body: string) => write(body, () => rules.mayKeep(stored, body))
  const step = (instance: Instance): Instance => {
    const { id: self } = instance
    instance.nextMillis = now + (instance.isHolder ? Seat.beatMillis : Seat.pollMillis)
    if (instance.isHolder)
      return keep(Seat.bodyOf(self, instance.beat++)) === false ? fresh() : instance
    if (now < downUntil) return { ...instance, watch: rules.failed(instance.watch) }
    const body = stored
    const { mayClaim, watch } = rules.observe(instance.watch, { body, self, nowMillis: now })
    if (!mayClaim) return { ...instance, watch }
    const claim = Seat.bodyOf(self, instance.beat++)
    const isHolder = write(claim, () => stored === body || stored === Seat.absent)
    return {
      ...instance,
      isHolder: isHolder === true,
      watch: isHolder ? watch : rules.failed(watch)
    }
  }
  const harm = (instance: Instance): Instance => {
    const isHolder = instance.isHolder || stored.startsWith(instance.id)
    if (below(300) > 0 || (isHolder && !harmsHolder) || takeovers.length === 0) return instance
    const fault = below(3)
    if (fault === 0) return { ...instance, nextMillis: Math.min(now + below(25_000), faultsMillis) }
    if (fault === 1) keep(Seat.bodyOf(instance.id, "free"))
    return fresh()
  }
  let instances = [fresh(), fresh(), fresh()]
  for (; now < faultsMillis + 6 * Seat.lifetimeMillis; now += stepMillis) {
    const hasFaults = now < faultsMillis
    if (hasFaults && below(400) === 0) downUntil = Math.min(now + 500 + below(30_000), faultsMillis)
    for (const statement of late.filter(({ atMillis }) => atMillis <= now && now >= downUntil)) {
      late.splice(late.indexOf(statement), 1)
      statement.run()
    }
    if (hasFaults) instances = instances.map(harm)
    instances = instances.map((one) => (one.nextMillis <= now ? step(one) : one))
  }
  const holders = instances.filter(({ isHolder }) => isHolder)
  if (holders.length !== 1 || !stored.startsWith(holders[0]!.id))
    violations.push(`${holders.length} instances hold the seat in the end`)
  if (takeovers.at(-1)! > faultsMillis + 1.3 * Seat.lifetimeMillis)
    violations.push(`the seat still passed on at ${takeovers.at(-1)}`)
  if (!harmsHolder && takeovers.length > 1)
    violations.push(`a live holder lost its seat at ${takeovers[1]}`)
  return violations.map((violation) => `seed ${seed}: ${violation}`)
}

const seeds = (count: number) => Array.from({ length: count }, (_, at) => at + 1)
const usualSeeds = seeds(seedCount({ few: 20, all: 100 }))

describe("the seat, in seeded runs", () => {
  it("stays with a live holder through outages, late statements and paused standbys", () => {
    expect(usualSeeds.flatMap((seed) => simulate(seed, false))).toEqual([])
  })

  it("ends up with one instance after holders are paused, killed and stopped", () => {
    expect(usualSeeds.flatMap((seed) => simulate(seed, true))).toEqual([])
  })

  const bugs: Record<string, [Partial<Rules>, RegExp]> = {
    "an outage counts as silence": [
      {
        failed: (watch) => ({ ...watch, silentMillis: watch.silentMillis + Seat.pollMillis })
      },
      /a live holder lost/
    ],
    "a late beat replaces a newer one": [
      { mayKeep: (stored, body) => stored.startsWith(holderOf(body)) },
      /written twice/
    ],
    "a beat takes another holder's seat": [{ mayKeep: () => true }, /instances hold the seat/]
  }
  it.each(Object.entries(bugs))("catches this bug: %s", (_, [bug, violation]) => {
    const run = (seed: number) =>
      [false, true].flatMap((harmsHolder) => simulate(seed, harmsHolder, { ...sound, ...bug }))
    expect(seeds(60).some((seed) => run(seed).some((text) => violation.test(text)))).toBe(true)
  })
})

describe("a standby", () => {
  const [self, other] = [idOf(1), idOf(2)]
  const see = (watch: Seat.Watch, body: string, nowMillis = 0) =>
    Seat.observe(watch, { body, self, nowMillis })
  const held = Seat.bodyOf(other, 1, { level: 12 })

  it("claims an absent seat, a free one and its own at once", () => {
    for (const body of [Seat.absent, Seat.bodyOf(other, "free"), Seat.bodyOf(self, 0)])
      expect(see(Seat.unwatched, body).mayClaim).toBe(true)
  })

  it("claims a silent seat exactly at the end of its lifetime, which a failed poll starts again", () => {
    const pollsUntilClaim = (from: Seat.Watch) => {
      for (let [watch, count] = [from, 0]; ; count++) {
        const observation = see(watch, held, count * Seat.pollMillis)
        if (observation.mayClaim) return { count, watch }
        watch = observation.watch
      }
    }
    const { count, watch } = pollsUntilClaim(Seat.unwatched)
    expect(count * Seat.pollMillis).toBe(Seat.lifetimeMillis)
    expect(pollsUntilClaim(Seat.failed(watch)).count).toBe(count)
  })

  it("does not count its own pause as the holder's silence", () => {
    expect(see(see(Seat.unwatched, held).watch, held, 3_600_000).mayClaim).toBe(false)
  })

  it("trusts a notice only after a change, also across a failed poll", () => {
    const first = see(Seat.unwatched, held)
    expect(first.notice).toBeUndefined()
    expect(see(first.watch, held).notice).toBeUndefined()
    const next = Seat.bodyOf(other, 2, { level: 12 })
    expect(see(Seat.failed(first.watch), next).notice).toEqual({ level: 12 })
  })

  it("reads the known fields of a later release's notice, and survives any other body", () => {
    const { watch } = see(Seat.unwatched, held)
    const later = Seat.bodyOf(other, 2, { level: 13, more: true } as Seat.Notice)
    expect(see(watch, later).notice).toEqual({ level: 13 })
    expect(see(watch, "nonsense")).toMatchObject({ notice: {}, mayClaim: false })
  })
})
