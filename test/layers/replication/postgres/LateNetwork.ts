/** A network to PostgreSQL that keeps a copy of every write, and delivers the copies again later. */
import * as Effect from "effect/Effect"
import type { Connection } from "effect/sql/SqlConnection"
import { ConnectionError, SqlError } from "effect/sql/SqlError"
import * as Statements from "../../../../src/layers/replication/postgres/Statements.ts"
import { Faults } from "../../../support/FaultySql.ts"
import type { LateBug } from "./PlantedBugs.ts"

const noAnswer = new SqlError({ reason: new ConnectionError({ cause: new Error("delayed") }) })

/** The name of a statement in `Statements.ts`. */
export type Kind = keyof Statements.Statements

export interface Write {
  readonly kind: Kind
  readonly statement: string
  readonly parameters: ReadonlyArray<unknown>
}

const isWrite = (statement: string): boolean =>
  /\b(INSERT INTO|DELETE FROM|UPDATE \w+ AS)\b/.test(statement)

/** These change no log, and no node sends the seat's. `SeatSql.test.ts` delivers their late copies. */
const others = ["setFormat", "claimSeat", "keepSeat", "recordInSeat"]

/** The statements that change a log. A new statement joins this list by itself. */
export const writesOf = (prefix: string): ReadonlyMap<string, Kind> =>
  new Map(
    Object.entries(Statements.make(prefix)).flatMap(([kind, statement]) =>
      typeof statement === "string" && isWrite(statement) && !others.includes(kind)
        ? [[statement, kind as Kind] as const]
        : []
    )
  )

export class LateNetwork extends Faults {
  /** Every write so far, including those that got no answer. */
  readonly copies: Array<Write> = []
  /** Whether a write gets no answer. It then reaches the database only as one of the `copies`. */
  isDelayed: (write: Write) => boolean = () => false
  /** Runs before a write reaches the database. */
  before: (write: Write) => Effect.Effect<unknown> = () => Effect.void
  private readonly kinds: ReadonlyMap<string, Kind>
  private readonly bug: LateBug | undefined

  constructor(prefix: string, bug?: LateBug) {
    super()
    this.kinds = writesOf(prefix)
    this.bug = bug
  }

  override through(connection: Connection): Connection {
    return {
      ...connection,
      execute: (original, parameters, transform) =>
        Effect.suspend(() => {
          const kind = this.kinds.get(original)
          if (kind === undefined) return connection.execute(original, parameters, transform)
          const statement = this.plant({ kind, statement: original, parameters })
          if (statement === undefined) return Effect.succeed([])
          const write = { kind, statement, parameters }
          const send = this.isDelayed(write)
            ? Effect.fail(noAnswer)
            : Effect.andThen(
                this.before(write),
                connection.execute(statement, parameters, transform)
              )
          return Effect.ensuring(
            send,
            Effect.sync(() => this.copies.push(write))
          )
        })
    }
  }

  private plant(write: Write): string | undefined {
    if (this.bug?.kind !== write.kind) return write.statement
    const isRepeat = this.copies.some(
      ({ kind, parameters }) => kind === write.kind && parameters.join() === write.parameters.join()
    )
    return this.bug.change(write.statement, isRepeat)
  }
}
