/**
 * Builds the directory that a power loss could leave at one moment of a {@link DiskHistory}. It contains all
 * durable bytes and names, and a random selection of the other changes, whole or torn.
 *
 * A 512-byte sector is never torn. It holds what the page cache held after *some* write to it, no older than
 * the last durable write. The choice is made per sector, per 4 KiB block, or per write.
 * Proof: `test/power-loss/DiskModel.test.ts`.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import type { Directory, DiskHistory, File, Node, Timed, Write } from "./DiskHistory.ts"

/** Maps paths to contents. A directory comes before its entries. */
export type DiskImage = ReadonlyMap<string, Buffer | "directory">

const sectorBytes = 512
const blockBytes = 4096

/** For one write that is not yet durable: returns whether the given sector of the file reached the disk. */
type Survival = (sector: number) => boolean

const all: Survival = () => true
const none: Survival = () => false

/** Chooses what survives of each of a file's non-durable writes, in write order. */
type Policy = (count: number, numbers: SeededNumbers) => ReadonlyArray<Survival>

const each =
  (survival: (numbers: SeededNumbers, at: number) => Survival): Policy =>
  (count, numbers) =>
    Array.from({ length: count }, (_, at) => survival(numbers, at))

/** Each unit of `unitBytes` reaches the disk with probability `chance`. */
const torn = (numbers: SeededNumbers, unitBytes: number, chance = numbers.next()): Survival => {
  const survivalByUnit = new Map<number, boolean>()
  return (sector) => {
    const unit = Math.floor((sector * sectorBytes) / unitBytes)
    const survives = survivalByUnit.get(unit) ?? numbers.next() < chance
    survivalByUnit.set(unit, survives)
    return survives
  }
}

const someUnit = (numbers: SeededNumbers) => (numbers.below(2) === 0 ? sectorBytes : blockBytes)

const policies = {
  /** Nothing reached the disk after the last sync. */
  nothing: each(() => none),
  /** The process died, but the machine kept running. */
  everything: each(() => all),
  wholeWrites: (count, numbers) => {
    const chance = numbers.next()
    return each(() => (numbers.next() < chance ? all : none))(count, numbers)
  },
  tornWrites: (count, numbers) => {
    const unit = someUnit(numbers)
    return each(() => torn(numbers, unit))(count, numbers)
  },
  /** The writes reached the disk in order, and the last to arrive is torn. */
  oldest: (count, numbers) => {
    const last = numbers.below(count + 1)
    const unit = someUnit(numbers)
    return each((_, at) => (at < last ? all : at > last ? none : torn(numbers, unit)))(
      count,
      numbers
    )
  },
  /** The later writes reached the disk, and the earlier ones did not. */
  newest: (count, numbers) => {
    const first = numbers.below(count + 1)
    return each((_, at) => (at >= first ? all : none))(count, numbers)
  },
  /** One write is missing or torn, and all the others are complete. */
  allButOne: (count, numbers) => {
    const missing = numbers.below(Math.max(1, count))
    const survival = numbers.below(2) === 0 ? none : torn(numbers, someUnit(numbers))
    return each((_, at) => (at === missing ? survival : all))(count, numbers)
  },
  onlyOne: (count, numbers) => {
    const survivor = numbers.below(Math.max(1, count))
    return each((_, at) => (at === survivor ? all : none))(count, numbers)
  }
} satisfies Record<string, Policy>

export type PolicyName = keyof typeof policies

/** Policies are picked uniformly from this list, which is weighted so that most images are not clean. */
const weightedPolicies: ReadonlyArray<PolicyName> = [
  "nothing",
  "wholeWrites",
  "wholeWrites",
  "tornWrites",
  "tornWrites",
  "tornWrites",
  "oldest",
  "newest",
  "allButOne",
  "onlyOne",
  "everything"
]

/** Builds an image for a power loss just before `moment`. `policy` overrides the random choice per file. */
export function make(
  history: DiskHistory,
  moment: number,
  numbers: SeededNumbers,
  policy?: PolicyName
): DiskImage {
  const pick = () => policies[policy ?? weightedPolicies[numbers.below(weightedPolicies.length)]!]
  const image = new Map<string, Buffer | "directory">()
  const add = (node: Node, path: string) => {
    if (node._tag === "File") {
      image.set(path, contentAt(node, moment, pick(), numbers))
      return
    }
    if (path !== "") image.set(path, "directory")
    // A lost name hides the file's bytes from the check, so half of the directories keep all their names.
    const names = numbers.below(2) === 0 ? policies.everything : pick()
    for (const [name, child] of namesAt(node, moment, names, numbers)) add(child, join(path, name))
  }
  add(history.parent, "")
  return image
}

/** Returns the directory as the process saw it at `moment`. */
export const cleanCopy = (history: DiskHistory, moment: number): DiskImage =>
  make(history, moment, { next: () => 0, below: () => 0 }, "everything")

/** Returns the paths that exist in only one image, or whose contents differ. */
export function differences(one: DiskImage, other: DiskImage): ReadonlyArray<string> {
  const isEqual = (path: string) => {
    const [a, b] = [one.get(path), other.get(path)]
    return a instanceof Buffer && b instanceof Buffer ? a.equals(b) : a === b
  }
  return [...new Set([...one.keys(), ...other.keys()])].filter((path) => !isEqual(path))
}

/** Writes the image under `parent`, an existing directory. */
export function writeTo(parent: string, image: DiskImage): void {
  for (const [path, content] of image) {
    if (content === "directory") mkdirSync(join(parent, path), { mode: 0o700 })
    else writeFileSync(join(parent, path), content)
  }
}

/** Reads the real files at the model's paths under `parent`. */
export const readFrom = (parent: string, model: DiskImage): DiskImage =>
  new Map(
    [...model].map(([path, content]) => [
      path,
      content === "directory" ? content : readFileSync(join(parent, path))
    ])
  )

const hasBegun = (moment: number) => (change: Timed) => change.beganAt < moment

/** Durable changes survive completely. The policy decides what survives of the others. */
const survivalsOf = (
  changes: ReadonlyArray<Timed>,
  moment: number,
  policy: Policy,
  numbers: SeededNumbers
): ReadonlyArray<Survival> => {
  const pending = changes.filter(({ durableAt }) => durableAt >= moment)
  const survivalByChange = new Map(
    policy(pending.length, numbers).map((survival, at) => [pending[at], survival])
  )
  return changes.map((change) => survivalByChange.get(change) ?? all)
}

function namesAt(
  directory: Directory,
  moment: number,
  policy: Policy,
  numbers: SeededNumbers
): ReadonlyMap<string, Node> {
  const namings = directory.namings.filter(hasBegun(moment))
  const survivals = survivalsOf(namings, moment, policy, numbers)
  const names = new Map<string, Node>()
  for (const [at, { meanings }] of namings.entries()) {
    if (!survivals[at]!(0)) continue
    for (const { name, node } of meanings) {
      if (node === undefined) names.delete(name)
      else names.set(name, node)
    }
  }
  return names
}

function contentAt(file: File, moment: number, policy: Policy, numbers: SeededNumbers): Buffer {
  if (file.emptiedAt < moment) return Buffer.alloc(0)
  const writes = file.writes.filter(hasBegun(moment))
  const survivals = survivalsOf(writes, moment, policy, numbers)
  const growths = file.growths.filter(hasBegun(moment))
  const fullSize = sizeOf(writes, growths)
  // Rounded up to whole sectors. The result is cut to the file's length below.
  const cache = Buffer.alloc(Math.ceil(fullSize / sectorBytes) * sectorBytes)
  const disk = Buffer.alloc(cache.length)
  let survivedSize = 0
  for (const [at, { bytes, offset }] of writes.entries()) {
    bytes.copy(cache, offset)
    const until = Math.ceil((offset + bytes.length) / sectorBytes)
    for (let sector = Math.floor(offset / sectorBytes); sector < until; sector++) {
      if (!survivals[at]!(sector)) continue
      const from = sector * sectorBytes
      cache.copy(disk, from, from, from + sectorBytes)
      survivedSize = Math.max(survivedSize, Math.min(from + sectorBytes, offset + bytes.length))
    }
  }
  const isDurable = ({ durableAt }: Timed) => durableAt < moment
  const durableSize = sizeOf(writes.filter(isDurable), growths.filter(isDurable))
  const covering = Math.max(durableSize, survivedSize)
  const isFull = survivals.every((survival) => survival === all)
  return disk.subarray(
    0,
    isFull ? fullSize : drawSize({ durableSize, covering, fullSize }, numbers)
  )
}

/** A file's length and its bytes can reach the disk independently. */
function drawSize(
  sizes: Readonly<Record<"durableSize" | "covering" | "fullSize", number>>,
  numbers: SeededNumbers
): number {
  const chance = numbers.next()
  if (chance < 0.15) return sizes.durableSize
  return chance < 0.3 ? sizes.fullSize : sizes.covering
}

const sizeOf = (
  writes: ReadonlyArray<Pick<Write, "offset" | "bytes">>,
  growths: ReadonlyArray<{ readonly size: number }>
): number =>
  Math.max(
    0,
    ...writes.map(({ bytes, offset }) => offset + bytes.length),
    ...growths.map(({ size }) => size)
  )

/** Returns every path that a mapped file has had. The trace lacks the contents of such files. */
export function mappedPaths({ parent }: DiskHistory): ReadonlyArray<string> {
  const within = (directory: Directory, path: string): ReadonlyArray<string> =>
    directory.namings
      .flatMap(({ meanings }) => meanings)
      .flatMap(({ name, node }) => {
        if (node?._tag === "Directory") return within(node, join(path, name))
        return node?.isMapped === true ? [join(path, name)] : []
      })
  return within(parent, "")
}
