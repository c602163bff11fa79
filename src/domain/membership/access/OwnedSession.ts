/**
 * Ties a session to its client. The client sends a session id, and this module converts it into an id that no
 * other client can use (SPEC §21).
 *
 * Without this conversion, a client that learned another client's session id could read the results of that
 * session's writes. Proof: `AccessPolicy.test.ts`.
 */

import { SessionId } from "../../replication/log/Request.ts"
import * as Owner from "../grants/Owner.ts"
import type { Caller } from "./Caller.ts"

export const of = (caller: Caller, sessionId: SessionId): SessionId =>
  caller._tag === "Client"
    ? SessionId.make(Owner.idOf(caller.pin, "sealog/session", sessionId))
    : sessionId
