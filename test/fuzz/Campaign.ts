/**
 * Fuzzes one decoder: first with its seeds and extremes, then with mutations of the seeds and of the inputs
 * that produced a new verdict.
 *
 * It is deterministic: a decoder, a seed and an input number always give the same bytes, however many inputs
 * follow. Every finding is reported. Proof: `Fuzz.test.ts`, with deliberately broken decoders.
 */
import { getHeapStatistics } from "node:v8"
import { seededNumbers } from "../support/SeededNumbers.ts"
import type { Decoder, Verdict } from "./Decoder.ts"
import { mutated } from "./Mutation.ts"

/**
 * - `crash`: the decoder threw, ended the process, or used far more memory than its input justifies.
 * - `hang`: the decoder gave no verdict in time.
 * - `untyped`: an undeclared error, a non-canonical encoding, inconsistent verdicts, or a rejected seed.
 */
export type Kind = "crash" | "hang" | "untyped"

export interface Finding {
  readonly decoder: string
  readonly kind: Kind
  /** The number of the input, counted from 0. */
  readonly number: number
  readonly says: string
  /** The first bytes of the input. */
  readonly hex: string
}

export interface Outcome {
  readonly decoder: string
  readonly inputs: number
  readonly accepted: number
  /** The number of distinct verdicts. */
  readonly reached: number
  readonly findings: ReadonlyArray<Finding>
}

export interface Options {
  readonly seed: number
  readonly inputs: number
  /** The numbers of inputs to generate but not run, because they hung or ended an earlier process. */
  readonly skip?: ReadonlyArray<number>
  /** Called before the decoder sees an input. */
  readonly watch?: (number: number, bytes: Uint8Array) => void
}

const corpusMax = 400
/** The run stops after this many findings. */
const findingsMax = 20
/** The memory allowance: a fixed amount for the runtime, plus an amount for each input byte. */
const memorySlack = 8 * 1024 * 1024
const memoryPerByte = 128

export function run(decoder: Decoder, options: Options): Outcome {
  const { inputs, seed, skip = [], watch = () => {} } = options
  const { seeds } = decoder
  const random = seededNumbers(seed ^ hashOf(decoder.name))
  const pieces = seededNumbers(seed + 1)
  const fixedInputs = [...seeds, ...(decoder.extremes?.() ?? [])]
  const corpus: Array<Uint8Array> = [...seeds]
  const features = new Set<string>()
  const findings: Array<Finding> = []
  let accepted = 0
  let number = 0
  for (; number < inputs && findings.length < findingsMax; number++) {
    const { body, bytes } = nextInput(
      decoder,
      random,
      number < fixedInputs.length ? fixedInputs[number] : corpus
    )
    if (skip.includes(number)) continue
    watch(number, bytes)
    const judgement = judge(decoder, bytes, () => decoder.run(bytes, pieces))
    if (judgement.finding !== undefined) {
      const hex = Buffer.from(bytes.subarray(0, 300)).toString("hex")
      findings.push({ decoder: decoder.name, number, hex, ...judgement.finding })
    }
    if (judgement.verdict?._tag === "Accepted") accepted += 1
    else if (number < seeds.length && judgement.finding === undefined) {
      const description = `refuses its own seed: ${featureOf(judgement.verdict)}`
      findings.push({ decoder: decoder.name, number, hex: "", kind: "untyped", says: description })
    }
    const feature = featureOf(judgement.verdict)
    if (features.has(feature)) continue
    features.add(feature)
    if (number >= fixedInputs.length && corpus.length < corpusMax) corpus.push(body)
  }
  return { decoder: decoder.name, inputs: number, accepted, reached: features.size, findings }
}

/** Returns the next input: `from` itself if it is one input, or else a mutation of a corpus input. */
function nextInput(
  { seal = (body) => body }: Decoder,
  random: ReturnType<typeof seededNumbers>,
  from: Uint8Array | ReadonlyArray<Uint8Array> | undefined
): { readonly body: Uint8Array; readonly bytes: Uint8Array } {
  if (from instanceof Uint8Array) return { body: from, bytes: seal(from) }
  const corpus = from ?? []
  const base = corpus[random.below(corpus.length)]!
  const other = corpus[random.below(corpus.length)]!
  // One input in five is mutated after its checksum is computed, so that the checksum is wrong.
  const isRaw = random.below(5) === 0
  const body = mutated(isRaw ? seal(base) : base, random, other)
  return isRaw ? { body: base, bytes: body } : { body, bytes: seal(body) }
}

interface Judgement {
  readonly verdict: Verdict | undefined
  readonly finding: Pick<Finding, "kind" | "says"> | undefined
}

function judge(decoder: Decoder, bytes: Uint8Array, decode: () => Verdict): Judgement {
  const before = memoryInUse()
  let verdict: Verdict
  try {
    verdict = decode()
  } catch (cause) {
    const description = `threw ${cause instanceof Error ? cause.stack?.slice(0, 400) : String(cause)}`
    return { verdict: undefined, finding: { kind: "crash", says: description } }
  }
  const bytesUsed = memoryInUse() - before
  if (bytesUsed > memorySlack + memoryPerByte * bytes.length) {
    const description = `took ${bytesUsed} bytes of memory for ${bytes.length} bytes`
    return { verdict, finding: { kind: "crash", says: description } }
  }
  const description = problemIn(decoder, bytes, verdict)
  return {
    verdict,
    finding: description === undefined ? undefined : { kind: "untyped", says: description }
  }
}

function problemIn({ refusals }: Decoder, bytes: Uint8Array, verdict: Verdict): string | undefined {
  switch (verdict._tag) {
    case "Contradiction":
      return verdict.says
    case "Refused":
      return refusals.includes(verdict.refusal)
        ? undefined
        : `refuses with ${verdict.refusal}, which it does not declare`
    case "Accepted": {
      const { spelling } = verdict
      if (spelling === undefined || Buffer.compare(spelling, bytes) === 0) return undefined
      return `accepts a non-canonical encoding; the value is written as ${Buffer.from(spelling.subarray(0, 300)).toString("hex")}`
    }
  }
}

const memoryInUse = (): number => {
  const { external_memory, used_heap_size } = getHeapStatistics()
  return external_memory + used_heap_size
}

function featureOf(verdict: Verdict | undefined): string {
  if (verdict === undefined) return "threw"
  if (verdict._tag === "Accepted") return `accepted ${verdict.kind}`
  return verdict._tag === "Refused" ? `${verdict.refusal} ${verdict.reached}` : verdict.says
}

/** FNV-1a. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (const character of text) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193)
  return hash >>> 0
}
