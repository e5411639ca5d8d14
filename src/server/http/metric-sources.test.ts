import { expect, test } from 'vitest';
import { Histogram } from './histogram.ts';
import { PeerLinks } from './metric-sources.ts';

test('reports durations as a histogram with cumulative buckets', () => {
  const durations = Histogram.doubling(0.1, 3);
  for (const tookMs of [0.1, 0.15, 0.3, 50]) durations.add(tookMs);
  expect(durations.lines('x', 'a="b"')).toEqual([
    'x_bucket{a="b",le="0.0001"} 1',
    'x_bucket{a="b",le="0.0002"} 2',
    'x_bucket{a="b",le="0.0004"} 3',
    'x_bucket{a="b",le="+Inf"} 4',
    'x_sum{a="b"} 0.05055',
    'x_count{a="b"} 4',
  ]);
  expect(new Histogram([1]).lines('y')[0]).toBe('y_bucket{le="0.001"} 0');
});

test('records a failure per second for an unreachable peer, and round trips for a connected one', () => {
  let nowMs = 500;
  const peer = { receivedBytes: 3, sentBytes: 4 };
  const links = new PeerLinks(
    () => [
      { id: 0xabcn, connected: true, roundTripMs: 1, ...peer },
      { id: 1n, connected: false, roundTripMs: undefined, ...peer },
    ],
    { monotonicMs: () => nowMs },
  );
  links.lines();
  nowMs += 15_700;
  links.lines();
  nowMs += 15_700;
  const lines = links.lines();
  expect(lines).toContain('etcd_network_peer_received_bytes_total{From="abc"} 3');
  expect(lines).toContain('etcd_network_peer_sent_bytes_total{To="1"} 4');
  expect(lines).toContain('etcd_network_peer_sent_failures_total{To="abc"} 0');
  expect(lines).toContain('etcd_network_peer_sent_failures_total{To="1"} 31');
  expect(lines).toContain('etcd_network_peer_round_trip_time_seconds_count{To="abc"} 3');
  expect(lines).toContain('etcd_network_peer_round_trip_time_seconds_count{To="1"} 0');
});
