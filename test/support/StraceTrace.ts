/**
 * Parses the output of `strace -f -yy -o FILE` into the entries and exits of all threads' system calls.
 *
 * The order of the lines is reliable: strace stops a thread when it enters or leaves a call, and prints
 * before it resumes the thread. So "left" above "entered" means that the first call finished before the
 * second began, and anything that a call causes in another thread appears below it. If another thread is
 * reported during a call, that call is split into an "unfinished" and a "resumed" line.
 */

export interface Entered {
  readonly _tag: "Entered"
  readonly thread: number
  readonly name: string
  /** As printed. For a split call, only the arguments that are known on entry. */
  readonly argumentText: string
}

export interface Left {
  readonly _tag: "Left"
  readonly thread: number
  readonly name: string
  readonly argumentText: string
  /** As printed, such as `0`, `24</path>`, `-1 EIO (Input/output error) (INJECTED)`, `?`. */
  readonly result: string
}

export type Event = Entered | Left

const whole = /^(\d+) +(\w+)\((.*)\)\s+= (\S.*)$/
const unfinished = /^(\d+) +(\w+)\((.*) <unfinished \.\.\.>$/
const resumed = /^(\d+) +<\.\.\. (\w+) resumed>(.*)\)\s+= (\S.*)$/

/** Skips lines that are not calls, such as signals and thread exits. */
export function parse(text: string): ReadonlyArray<Event> {
  const events: Array<Event> = []
  const pendingArguments = new Map<number, string>()
  const addEntered = (thread: number, name: string, argumentText: string) =>
    events.push({ _tag: "Entered", thread, name, argumentText })
  const addLeft = (thread: number, name: string, argumentText: string, result: string) =>
    events.push({ _tag: "Left", thread, name, argumentText, result })
  for (const line of text.split("\n")) {
    const split = unfinished.exec(line)
    if (split !== null) {
      const thread = Number(split[1])
      pendingArguments.set(thread, split[3]!)
      addEntered(thread, split[2]!, split[3]!)
      continue
    }
    const rest = resumed.exec(line)
    if (rest !== null) {
      const thread = Number(rest[1])
      addLeft(thread, rest[2]!, (pendingArguments.get(thread) ?? "") + rest[3]!, rest[4]!)
      pendingArguments.delete(thread)
      continue
    }
    const call = whole.exec(line)
    if (call === null) continue
    const thread = Number(call[1])
    addEntered(thread, call[2]!, call[3]!)
    addLeft(thread, call[2]!, call[3]!, call[4]!)
  }
  return events
}

export interface Descriptor {
  readonly number: number
  /** The path of a file, or `TCP:[from->to]`. */
  readonly of: string
}

const descriptorPattern = /^(\d+)<(\w+:\[[^\]]*\]|[^>]*)>/

/** A descriptor at the start of the arguments, or of the result, of a call. */
export function descriptorOf(text: string): Descriptor | undefined {
  const match = descriptorPattern.exec(text)
  return match === null ? undefined : { number: Number(match[1]), of: match[2]! }
}

/** The number a call returned; negative if it failed, or never returned. */
export function returned({ result }: Left): number {
  const number = Number.parseInt(result, 10)
  return Number.isNaN(number) ? -1 : number
}

export const isInjected = (event: Event): event is Left =>
  event._tag === "Left" && event.result.includes("(INJECTED)")
