/** The health rules for the keys of an encrypted store. */
import type { ClusterView } from '../../cluster.ts';
import { causeOf, namesOf, problemOf, type RuleResults } from '../problem.ts';

export function checkStoreKeys({ nodes }: ClusterView): RuleResults {
  // A failing store has its own finding, and may hide its key slots.
  const faults = nodes.flatMap(({ name, probes }) =>
    probes?.storeKey !== undefined && probes.store.state === 'ok' ? { name, ...probes.storeKey } : [],
  );
  const unusable = faults.filter(({ state }) => state === 'unusable');
  const damaged = faults.filter(({ state }) => state === 'damaged');
  return [
    problemOf('store-key-unusable', 'node', unusable, () => ({
      message:
        `The key file does not open the store on ${namesOf('node', unusable)}. ` +
        `Running processes continue, but none can start there, not even a job.${causeOf(unusable)}`,
      hint: 'Do not restart the node. Restore its key file, or give a key a slot with `archipelago store-key add`.',
    })),
    problemOf('key-slot-damaged', 'node', damaged, () => ({
      message:
        `The key slot of ${namesOf('node', damaged)} is damaged. ` +
        `If its other copy is lost too, that key no longer opens the store.${causeOf(damaged)}`,
      hint: "Run `archipelago store-key add` with the node's key file.",
    })),
  ];
}
