/**
 * A script needs a feature that this core omits on purpose: asynchronous storage writes, lease-based reads,
 * forgetting the leader, unvalidated configuration changes, or proposal forwarding.
 */
export class LeftOut extends Error {
  override readonly name = "LeftOut"
}
