/**
 * Holds the inputs that a round has taken from the inbox, while the driver accepts them one by one.
 *
 * An input stays here until the driver has fully accepted it. If the driver throws or the loop is
 * interrupted, the engine can then fail the remaining inputs, so every caller gets exactly one answer.
 * Proof: `test/layers/replication/engine/RoundInputs.test.ts`.
 */
import type { Driver } from "./Driver.ts"
import type { Input } from "./Input.ts"

const nothing: ReadonlyArray<Input> = []

/**
 * The inputs of the current round. Each engine has one mutable instance, which only the engine's fiber uses.
 */
export class RoundInputs {
  private inputs = nothing
  private acceptedCount = 0

  take(inputs: ReadonlyArray<Input>): void {
    this.inputs = inputs
    this.acceptedCount = 0
  }

  /**
   * Passes each input to the driver. If the driver throws, the failing input and all later inputs stay here.
   */
  acceptAll(driver: Pick<Driver, "accept">): void {
    const { inputs } = this
    for (; this.acceptedCount < inputs.length; this.acceptedCount += 1) {
      driver.accept(inputs[this.acceptedCount]!)
    }
    this.take(nothing)
  }

  /** Removes and returns the inputs that were not accepted. */
  giveUp(): ReadonlyArray<Input> {
    const remaining = this.inputs.slice(this.acceptedCount)
    this.take(nothing)
    return remaining
  }
}
