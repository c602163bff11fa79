/**
 * The metrics of the connection to each peer. When a node stops being a peer, the series for that peer are
 * removed.
 *
 * Every series carries the labels `node`, `group` and `peer` (the peer's name). Proof:
 * `test/layers/replication/peer/TransportSocket.test.ts`.
 */
import type { Connection } from "../../../services/replication/Transport.ts"
import * as MetricFamily from "./MetricFamily.ts"

const { counter, gauge } = MetricFamily

export const families = (
  connection: () => Connection | undefined
): ReadonlyArray<MetricFamily.Family> => [
  gauge("sealog_peer_connected", "1 while this node is connected to the peer", () =>
    connection()?.isConnected === true ? 1 : 0
  ),
  counter(
    "sealog_peer_sent_bytes_total",
    "Bytes of messages sent to the peer",
    () => connection()?.bytesSent ?? 0
  ),
  counter(
    "sealog_peer_received_bytes_total",
    "Bytes of messages received from the peer",
    () => connection()?.bytesReceived ?? 0
  ),
  counter(
    "sealog_peer_dropped_messages_total",
    "Messages dropped because the peer's queue was full or the connection broke",
    () => connection()?.messagesDropped ?? 0
  )
]
