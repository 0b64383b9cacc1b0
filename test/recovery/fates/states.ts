/** Registry states for the tests of merges. */
import { AdoptionDraft } from '../../../src/recovery/adoption/draft.ts';
import { ACCESS_MERGES, mergesWithoutBase } from '../../../src/recovery/fates/merge-rules.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { type Command, LATEST_LEVEL, Registry } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';

export function after(state: Registry | null, ...commands: Command[]): Registry {
  const registry = new Registry();
  if (state !== null) registry.load(state.entries());
  for (const command of commands) registry.apply(encodeCommand(command), 1, 1);
  return registry;
}

const NODE = { name: 'n1', peerId: 'peer', controlAddresses: [], dataAddresses: [], version: versionOf(LATEST_LEVEL) };

export const emptyState = () =>
  after(null, { type: 'startNode', ...NODE }, { type: 'raiseLevel', level: LATEST_LEVEL });

export const adoptionFrom =
  (base: Registry) =>
  /** The time at which `newer` was saved selects an adoption without the base. */
  async (registry: Registry, newer: Registry, savedAtMs?: number): Promise<Registry> => {
    const draft = new AdoptionDraft({ registry } as never);
    const current = draft.registry;
    if (savedAtMs === undefined) await draft.merge(ACCESS_MERGES, { base, newer, current });
    else await draft.merge(mergesWithoutBase(savedAtMs), { base: current, newer, current });
    return draft.registry;
  };
