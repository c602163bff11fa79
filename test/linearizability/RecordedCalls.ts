/**
 * Builds operations from the events of a file, in which each client makes one call at a time.
 *
 * A file is never read partially: any event that does not fit throws {@link Unreadable}.
 */
import type { Operation, Returned } from "./History.ts"

export class Unreadable extends Error {
  constructor(line: number, what: string) {
    super(`line ${line} ${what}`)
    this.name = "Unreadable"
  }
}

export interface Call<Input> {
  readonly name: string
  readonly input: Input
  readonly at: number
}

/** Mutable: one per file. */
export class RecordedCalls<Input, Output> {
  private readonly pendingCalls = new Map<string, Call<Input>>()
  private readonly endedOperations: Array<Operation<Input, Output>> = []

  invoke(client: string, call: Call<Input>): void {
    const pendingCall = this.pendingCalls.get(client)
    if (pendingCall !== undefined) {
      throw new Unreadable(
        call.at,
        `is a call from a client that has been waiting since line ${pendingCall.at}`
      )
    }
    this.pendingCalls.set(client, call)
  }

  /** Returns the input of the client's pending call, which must have this name. */
  inputOf(client: string, name: string, at: number): Input {
    const call = this.pendingCalls.get(client)
    if (call === undefined) throw new Unreadable(at, "answers a client that has no open call")
    if (call.name !== name)
      throw new Unreadable(at, `answers ${name} to the ${call.name} of line ${call.at}`)
    return call.input
  }

  return(client: string, returned: Returned<Output>): void {
    this.end(client, returned)
  }

  /** Ends the client's call with an unknown outcome. */
  lose(client: string): void {
    this.end(client, undefined)
  }

  /** Drops the client's call, which is known to have had no effect and no output. */
  withdraw(client: string): void {
    this.pendingCalls.delete(client)
  }

  /** The operations in call order. A call still pending at the end of the file has an unknown outcome. */
  get operations(): ReadonlyArray<Operation<Input, Output>> {
    for (const client of [...this.pendingCalls.keys()]) this.lose(client)
    return this.endedOperations.toSorted((a, b) => a.invokedAt - b.invokedAt)
  }

  private end(client: string, returned: Returned<Output> | undefined): void {
    const { at, input } = this.pendingCalls.get(client)!
    this.pendingCalls.delete(client)
    this.endedOperations.push({ client, input, invokedAt: at, returned })
  }
}
