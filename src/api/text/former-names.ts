/** Describes a former name of a volume, for the CLI and the dashboard. */
import type { VolumeInfoView } from '../volumes/volumes.ts';

type FormerName = NonNullable<VolumeInfoView['formerNames']>[number];

export function formerNameText({ name, node, attached, reserved }: FormerName): string {
  const client = `a client at ${node}${attached ? '' : ' that has lost its connection'}`;
  return reserved ? `${name}, reserved for ${client}` : `${name}, taken from ${client}; stop it before it reconnects`;
}
