import { expect, it } from "vitest"
import {
  ConnectionLost,
  EndpointUnknown,
  EndpointUnreachable,
  RequestDied
} from "../../../../src/domain/server/api/Errors.ts"
import * as MemberFailure from "../../../../src/layers/base/wire/MemberFailure.ts"

const cut = { endpoint: "n2", cause: "it was cut" }

it.each([
  [new EndpointUnknown({}), { kind: "unconnected" }],
  [new EndpointUnreachable(cut), { kind: "silent", cause: cut.cause }],
  [new ConnectionLost(cut), { kind: "silent", cause: cut.cause }],
  [new RequestDied(cut), { kind: "other" }]
])(
  "a failed call to a member is classified by its error as `unconnected`, `silent` or `other`: %s",
  (failure, expected) => {
    expect(MemberFailure.of(failure)).toMatchObject(expected)
  }
)
