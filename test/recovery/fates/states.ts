/** Registry states for the tests of merges. */
import { AdoptionDraft } from '../../../src/recovery/adoption/draft.ts';
import { ACCESS_MERGES, MERGES_WITHOUT_BASE } from '../../../src/recovery/fates/merge-rules.ts';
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

export const emptyState = (level: number = LATEST_LEVEL) =>
  after(null, { type: 'startNode', ...NODE }, { type: 'raiseLevel', level });

export const adoptionFrom =
  (base: Registry) =>
  async (registry: Registry, newer: Registry, hasBase = true): Promise<Registry> => {
    const draft = new AdoptionDraft({ registry } as never);
    await draft.merge(hasBase ? ACCESS_MERGES : MERGES_WITHOUT_BASE, { base, newer, current: draft.registry });
    return draft.registry;
  };
