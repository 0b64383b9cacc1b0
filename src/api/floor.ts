/** The wait of a node whose cluster is below the floor, as the log, the errors and the health findings describe it. */
import type { OperationId } from './admin.ts';
import type { Infer, Zod } from './operation.ts';

const MAX_NAMED = 5;

export type OlderMember = Infer<typeof olderMember>;
export const olderMember = (z: Zod) => z.object({ name: z.string(), version: z.string() });

/** The operations that show or end the wait. A waiting node serves no others. */
export const SERVED_WHILE_WAITING: readonly OperationId[] = [
  'backup',
  'clusterStatus',
  'clusterSummary',
  'diagnostics',
  'finishUpgrade',
  'health',
  'identity',
  'removeNode',
  'transferLeader',
];

/** Returns a sentence without its subject. */
export function describeWait(older: readonly OlderMember[]): string {
  const named = older.slice(0, MAX_NAMED).map(({ name, version }) => `${name} (${version})`);
  const more = older.length > MAX_NAMED ? ` and ${older.length - MAX_NAMED} more` : '';
  return `waits for ${named.join(', ')}${more}, and serves nothing while a member has a version before 0.7.0`;
}

export function waitHint(older: readonly OlderMember[]): string {
  const name = older.length === 1 ? older[0]!.name : 'NODE';
  return (
    `upgrade and start ${older.length === 1 ? name : 'them'}, ` +
    `or remove a node that is permanently lost with \`archipelago cluster remove ${name} --force\``
  );
}
