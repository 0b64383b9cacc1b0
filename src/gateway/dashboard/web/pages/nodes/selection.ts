/** Chooses and orders the nodes that are shown of a large cluster. It needs no browser. */
import type { NodeView } from '../../../../../api/admin.ts';

/** Returns the nodes that need attention first, and within each group the voters first. */
export function byImportance(nodes: readonly NodeView[]): NodeView[] {
  const rank = ({ lease, drained, role }: NodeView) =>
    4 * Number(lease) + 2 * Number(!drained) + Number(role === 'learner');
  const { compare } = new Intl.Collator('en', { numeric: true });
  return nodes.toSorted((a, b) => rank(a) - rank(b) || compare(a.name, b.name));
}

/** Returns the nodes that have every word of `search` in their name, host, address, zone, role or version. */
export function searchNodes(nodes: readonly NodeView[], search: string): NodeView[] {
  const words = search.toLowerCase().split(/\s+/);
  return nodes.filter(({ name, host, address, zone, role, version }) => {
    const text = [name, host, address, zone, role, version].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
}
