/** The texts about the volumes that an upgrade exempts from the one-writer rule. */
import type { Output } from '../admin.ts';

type Volumes = readonly { readonly name: string }[];

const namesOf = (volumes: Volumes) => volumes.map(({ name }) => `'${name}'`).join(', ');

/** Returns sentences. */
export function describeUpgradePlan({ manyWriters, uncountedNodes }: Output<'upgradePlan'>): string[] {
  return [
    'From feature level 8, a volume has one writer.',
    ...(manyWriters.length > 0
      ? [`These volumes have several now, and will allow many: ${namesOf(manyWriters)}.`]
      : []),
    ...(uncountedNodes.length > 0 ? [`The writers at ${uncountedNodes.join(', ')} are not counted yet.`] : []),
  ];
}

export function describeExempted(volumes: Volumes = []): string[] {
  return volumes.length === 0 ? [] : [`These volumes now allow many writers: ${namesOf(volumes)}.`];
}
