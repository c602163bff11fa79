/** Measures several candidates in turn, so that other load on the machine affects them equally. */
import * as Effect from "effect/Effect"

export interface Turn<Round, E = never> {
  readonly name: string
  readonly round: Effect.Effect<Round, E>
}

/** Runs each candidate `rounds` times, and reverses their order in every second round. */
export const take = Effect.fnUntraced(function* <Round, E>(
  turns: ReadonlyArray<Turn<Round, E>>,
  rounds: number
) {
  const results = turns.map(({ name, round }) => ({ name, round, rounds: [] as Array<Round> }))
  for (let at = 0; at < rounds; at++) {
    for (const { round, rounds } of at % 2 === 0 ? results : results.toReversed()) {
      rounds.push(yield* round)
    }
  }
  return results.map(({ name, rounds }) => ({ name, rounds }))
})
