import { describe, expect, it } from "vitest"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { IdleSessions } from "../../../../src/domain/store/session/IdleSessions.ts"

const at = (id: number, index: number) => ({
  sessionId: SessionId.make(String(id).padStart(32, "0")),
  lastIndex: index as LogIndex
})

describe("the tracker of idle client sessions", () => {
  const sessions = [at(1, 7), at(2, 5)]
  const look = (idle: IdleSessions, applied: number, nowMillis: number) => {
    idle.note(applied as LogIndex, nowMillis)
    return idle.among(sessions)
  }

  it("lists a session for expiry once idleMillis have passed since its last log entry, the oldest session first", () => {
    const idle = new IdleSessions({ idleMillis: 100 })
    expect(look(idle, 6, 1_000)).toEqual([])
    expect(look(idle, 6, 1_099)).toEqual([])
    expect(look(idle, 7, 1_100)).toEqual([at(2, 5)])
    expect(look(idle, 9, 1_199)).toEqual([at(2, 5)])
    expect(look(idle, 9, 1_200)).toEqual([at(2, 5), at(1, 7)])
  })

  it("measures every session's idle time from zero again after `forget` is called", () => {
    const idle = new IdleSessions({ idleMillis: 100 })
    look(idle, 5, 900)
    look(idle, 7, 1_000)
    idle.forget()
    expect(look(idle, 7, 1_100)).toEqual([])
    expect(look(idle, 7, 1_200)).toHaveLength(2)
  })
})
