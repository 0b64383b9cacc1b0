/** Volume commands on Ceph, through the CLI and the admin API. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { HOME, World } from '../rados/world.ts';
import { RBD_POOL, speedUpSnapshots } from '../support/ceph.ts';
import type { Undoing } from '../support/interruptible.ts';
import { stopServer } from '../support/processes.ts';
import { archipelago, type PrepareTasks, type Task } from './task.ts';

const GIB = 2 ** 30;
const FILLED_MIB = 512;
const LISTED_VOLUMES = 300;

export const prepareCommands: PrepareTasks = async (undoing, scale) => {
  const world = await World.start(undoing);
  await speedUpSnapshots(world.confFile);
  const admin = world.cluster.admin(HOME);
  const librbd = await startLibrbd(undoing, world.confFile);
  const filledMib = Math.ceil(FILLED_MIB * scale);
  await world.filledVolume('filled', `${filledMib}M`);
  await world.filledImage('filled', `${filledMib}M`);
  const listed = Math.ceil(LISTED_VOLUMES * scale);
  for (let place = 0; place < listed; place++) {
    await admin.request('createVolume', { body: { name: `idle-${place}`, size: GIB } });
    await librbd(`RBD().create(pool, 'idle-${place}', ${GIB})`);
  }
  const command = (name: string, ours: string, peer: string): Task => ({
    name: `CLI: ${name}`,
    ours: () => archipelago(world.cluster, 'volume', ...ours.split(' ')),
    peer: () => world.rbd(...peer.split(' ')),
  });
  const request = (name: string, ours: Task['ours'], peer: string): Task => ({
    name: `API: ${name}`,
    ours,
    peer: () => librbd(peer),
  });
  return async (round) => {
    const [name, snapshot, clone] = [`new-${round}`, `filled@s${round}`, `clone-${round}`];
    return [
      command('create 1 TiB', `create ${name} --size 1T`, `create ${name} --size 1T`),
      command('resize', `resize ${name} --size 2T`, `resize ${name} --size 2T`),
      command('info', `info ${name}`, `info ${name}`),
      command('remove it', `rm ${name} --permanent`, `rm ${name}`),
      command(`list ${listed} with sizes`, 'ls', 'ls --long'),
      command('usage of all', 'du', 'du'),
      command(`snapshot of ${filledMib} MiB`, `snapshot filled ${snapshot}`, `snap create ${snapshot}`),
      command('diff', `diff ${snapshot} filled`, `diff filled --from-snap s${round}`),
      command('revert', `revert filled ${snapshot} --permanent`, `snap rollback ${snapshot}`),
      command(
        'clone',
        `clone ${snapshot} ${clone}`,
        `clone ${snapshot} ${RBD_POOL}/${clone} --rbd-default-clone-format 2`,
      ),
      request(
        'create 1 TiB',
        () => admin.request('createVolume', { body: { name, size: 1024 * GIB } }),
        `RBD().create(pool, '${name}', ${1024 * GIB})`,
      ),
      request('info', () => admin.request('volumeInfo', { name }), `with Image(pool, '${name}') as i: i.stat()`),
      request(
        'snapshot',
        () => admin.request('snapshotVolume', { name: clone, body: { name: `${clone}@api` } }),
        `with Image(pool, '${clone}') as i: i.create_snap('api')`,
      ),
      request(
        'remove',
        () => admin.request('removeVolume', { name, query: { ifExists: false, permanent: true } }),
        `RBD().remove(pool, '${name}')`,
      ),
      request(
        `list ${listed} with sizes`,
        () => admin.request('listVolumes', { query: {} }),
        '[Image(pool, name, read_only=True).size() for name in RBD().list(pool)]',
      ),
    ];
  };
};

/** Returns a function that executes one line in a Python process that stays connected, as a platform's service does. */
async function startLibrbd({ atEnd }: Undoing, confFile: string): Promise<(line: string) => Promise<void>> {
  const program = [
    'import sys',
    'from rados import Rados',
    'from rbd import RBD, Image',
    'cluster = Rados(conffile=sys.argv[1])',
    'cluster.connect()',
    `pool = cluster.open_ioctx('${RBD_POOL}')`,
    'for line in sys.stdin: exec(line); print(flush=True)',
  ];
  const child = spawn('/usr/bin/python3', ['-c', program.join('\n'), confFile], { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(child, 'spawn');
  atEnd(() => stopServer(child));
  const responses = createInterface(child.stdout)[Symbol.asyncIterator]();
  return async (line) => {
    child.stdin.write(`${line}\n`);
    if ((await responses.next()).done) throw new Error(`librbd has failed at: ${line}`);
  };
}
