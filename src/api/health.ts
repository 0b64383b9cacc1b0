/** The health rules that the CLI, `doctor` and the dashboard share. Browsers run it, so it imports only types. */
import type { ClusterView } from './cluster.ts';

/** The fraction of free space below which the store is nearly full. */
const LOW_SPACE_FRACTION = 0.15;

export function isStoreScarce(store: Pick<ClusterView['store'], 'usedBytes' | 'availableBytes'>): boolean {
  const { usedBytes, availableBytes } = store;
  if (availableBytes === null) return false;
  return availableBytes === 0 || availableBytes < LOW_SPACE_FRACTION * (usedBytes + availableBytes);
}

/** `spare` is the number of voters that may still fail without ending the quorum. */
export function votersOf({ nodes }: ClusterView) {
  const voters = nodes.filter(({ role }) => role !== 'learner');
  const down = voters.filter((node) => !node.up);
  const up = voters.length - down.length;
  const needed = Math.floor(voters.length / 2) + 1;
  return { all: voters.length, up, down, needed, spare: up - needed };
}
