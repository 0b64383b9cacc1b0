/** Creates or repairs a target, and changes its key. */

import type { InitializedTarget, KeyChange } from '../api/backups/targets.ts';
import type { AdminClient } from '../api/client/client.ts';
import { plural } from '../base/index.ts';
import { readKeyFile } from '../crypto/key-file.ts';
import type { TargetContext } from './context.ts';
import { noncurrentVersionWarnings } from './noncurrent-versions.ts';
import { refuseKeyInTarget } from './target/key-place.ts';
import { plainTargetWarnings, targetWarnings } from './target-warnings.ts';

/** Needs no cluster, but warns of a target in the store of `client`. */
export async function initTarget({
  target,
  client,
}: TargetContext & { client?: AdminClient | null }): Promise<InitializedTarget> {
  const { identity } = target;
  const created = identity.id === null;
  const repaired = created ? [] : await identity.repair();
  const id = await identity.initialize();
  const warnings = client ? await targetWarnings({ target, client }) : [];
  if (client) warnings.push(...(await plainTargetWarnings({ target, client })));
  warnings.push(...identity.defects, ...identity.keyWarnings, ...(await noncurrentVersionWarnings(target)));
  return { id, encrypted: identity.isEncrypted, created, repaired, warnings };
}

export async function changeKey(newKeyFile: string, { target }: TargetContext): Promise<KeyChange> {
  const { identity } = target;
  const key = await readKeyFile(newKeyFile);
  refuseKeyInTarget(newKeyFile, target.name);
  const others = await identity.changeKey(key);
  const warning =
    `the target still has ${plural(others, 'other key')}, from an interrupted or concurrent change; ` +
    'repeat the command with each as the old key';
  return { id: identity.id!, warnings: others === 0 ? [] : [warning] };
}
