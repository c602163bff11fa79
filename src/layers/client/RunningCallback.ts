/**
 * Lets the promise client see that a call comes from inside one of the program's callbacks. Such a call must
 * not wait for that callback. Proof: `test/layers/client/PromiseClient.test.ts`.
 */
import { AsyncLocalStorage } from "node:async_hooks"

/** Tracks one kind of callback. Mutable. */
export class RunningCallback<Value> {
  private readonly storage = new AsyncLocalStorage<{ value: Value | undefined }>()
  private runningCount = 0

  /** The value of the innermost callback that led to the present call, unless that callback has settled. */
  get current(): Value | undefined {
    return this.storage.getStore()?.value
  }

  get isAnyRunning(): boolean {
    return this.runningCount > 0
  }

  async run<A>(value: Value, callback: () => A | PromiseLike<A>): Promise<A> {
    const store: { value: Value | undefined } = { value }
    this.runningCount += 1
    try {
      return await this.storage.run(store, callback)
    } finally {
      store.value = undefined
      this.runningCount -= 1
      // Before Node 24, an enabled storage slows down every promise of the process.
      if (this.runningCount === 0) this.storage.disable()
    }
  }
}
