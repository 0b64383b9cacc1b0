/** Snapshot and clone latency. */
import { volumePath } from '../../chaos/process/raw-admin.ts';
import type { BenchResult } from '../main.ts';
import { figure, note } from '../support/figures.ts';
import { timed } from '../support/nbd.ts';
import { median } from '../support/processes.ts';
import { HOME, type World } from './world.ts';

const SIZE = '512M';
const ROUNDS = 7;

export async function measureClone(world: World): Promise<BenchResult[]> {
  await world.filledVolume('origin', SIZE);
  await world.filledImage('origin', SIZE);
  note('Snapshots and clones: both by their command lines, and ours through the admin API, without a process to start');
  const admin = world.cluster.admin(HOME);
  const ways: Record<string, (place: number) => Promise<unknown>> = {
    'our snapshot': (place) => world.cluster.jsonVia(HOME, 'volume', 'snapshot', 'origin', `cli-${place}`),
    'their snapshot': (place) => world.rbd('snap', 'create', '--no-progress', `origin@cli-${place}`),
    'our clone': (place) => world.cluster.jsonVia(HOME, 'volume', 'clone', `cli-${place}`, `cli-clone-${place}`),
    'their clone': (place) =>
      world.rbd('clone', '--rbd-default-clone-format', '2', `origin@cli-${place}`, `cli-clone-${place}`),
    'snapshot by API': (place) => admin.call('POST', volumePath('origin', 'snapshot'), { name: `api-${place}` }),
    'clone by API': (place) => admin.call('POST', `/v1/snapshots/api-${place}/clone`, { name: `api-clone-${place}` }),
  };
  const times = new Map<string, number[]>(Object.keys(ways).map((way) => [way, []]));
  for (let round = 0; round < ROUNDS; round++) {
    for (const [way, make] of Object.entries(ways)) times.get(way)?.push(...(await timed(1, () => make(round))));
  }
  const of = (way: string) => median(times.get(way) as number[]);
  return [
    figure('volume snapshot, beside rbd snap create', of('our snapshot'), of('their snapshot'), 'ms', null),
    figure('volume clone, beside rbd clone', of('our clone'), of('their clone'), 'ms', null),
    figure('snapshot through the admin API', of('snapshot by API'), null, 'ms', null),
    figure('clone through the admin API', of('clone by API'), null, 'ms', null),
  ];
}
