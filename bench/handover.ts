/**
 * The I/O pause during a handover: 4 KiB random writes at depth 16 under `volume migrate`, and a QEMU guest.
 *
 * `moves` uses a 1 TiB volume with data in 100,000 blocks, on three nodes with the `file` store. The writer stays
 * attached to one node while the volume moves away and back, so it is forwarded after half of the moves. The pause is
 * the longest gap between acknowledgements, from just before the `migrate` request until shortly after its response.
 * The baseline is the longest gap in an equally long window without a move. There is no comparable peer.
 *
 * `qemu` live-migrates a guest that writes and syncs one sector after another. The peer is two QEMUs on one nbdkit,
 * where no ownership moves.
 *
 * Arguments: `--case a,b` (moves, qemu); `--moves N` (default 200); `--blocks N` (default 100000, which take a minute
 * or two to write); `--migrations N` of the guest (default 10).
 */
import { parseArgs } from 'node:util';
import { measureGuest } from './handover/guest.ts';
import { measureMoves } from './handover/moves.ts';
import type { BenchResult } from './main.ts';
import { inDirectory, withCluster } from './support/processes.ts';

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      case: { type: 'string', default: 'moves,qemu' },
      moves: { type: 'string', default: '200' },
      blocks: { type: 'string', default: '100000' },
      migrations: { type: 'string', default: '10' },
    },
  });
  const picked = values.case.split(',');
  return inDirectory((directory) =>
    withCluster(directory, async (cluster) => [
      ...(picked.includes('moves') ? await measureMoves(cluster, Number(values.moves), Number(values.blocks)) : []),
      ...(picked.includes('qemu') ? await measureGuest(directory, cluster, Number(values.migrations)) : []),
    ]),
  );
}
