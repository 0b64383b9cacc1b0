/** Imports, exports and backups. A transfer that a fault interrupts must leave either nothing or its whole result. */
import { join } from 'node:path';
import { ArchipelagoError } from '../../../../src/base/index.ts';
import { NbdClient } from '../../../../src/nbd/client.ts';
import { expectEqual } from '../checks.ts';
import { attempt, command, send, sendOnce } from '../commands.ts';
import { Content, stampedBytes } from '../content.ts';
import { type Subject, VolumeViolation } from '../model.ts';
import type { Operator } from '../operator.ts';
import { randomRange } from '../random.ts';
import { newSubject } from '../steps.ts';
import type { Activities } from './activity.ts';

export const transferActivities: Activities = {
  import: {
    weight: 3,
    async run(operator, like) {
      const { site, prng } = operator;
      const [subject, node] = [newSubject(operator), operator.exposedNode()];
      const [{ name }, admin] = [subject, site.cluster.admin(node)];
      const [content, range, stamp] = [
        new Content(like.content.sizeBytes),
        randomRange(prng, like),
        site.count('writes'),
      ];
      content.acknowledgeWrite(range, stamp);
      const body = { name, size: content.sizeBytes, blockSize: like.blockSize };
      await operator.awaitFault();
      const session = await attempt(operator, subject, `beginImport ${name} at ${node}`, [], () =>
        admin.open('beginImport', { body }),
      );
      if (session instanceof ArchipelagoError) return;
      const written = await transfer(operator, subject, node, (client) =>
        client.write(range.offset, stampedBytes(range, stamp), { fua: true }),
      );
      const isAbandoned = written instanceof ArchipelagoError || prng.chance(0.2);
      const view = isAbandoned
        ? null
        : await sendOnce(operator, subject, 'finishImport', { name }, node, voided(operator));
      session.close();
      if (view instanceof ArchipelagoError) operator.doubtful.set(subject, content);
      else if (view !== null) operator.add(subject, view, content, null);
    },
  },
  export: {
    weight: 3,
    async run(operator, volume) {
      const [name, node] = [operator.newName('export'), operator.exposedNode()];
      const admin = operator.site.cluster.admin(node);
      await operator.awaitFault();
      const session = await attempt(operator, volume, `beginExport ${name} at ${node}`, [], () =>
        admin.open('beginExport', { body: { volume: volume.name, name } }),
      );
      if (session instanceof ArchipelagoError)
        return operator.history.add(`beginExport ${name} at ${node}: ${session.message}`);
      const data = await transfer(operator, { ...volume, name }, node, (client) =>
        client.read(0, volume.content.sizeBytes),
      );
      session.close();
      const problem = data instanceof ArchipelagoError ? null : volume.content.observe(0, data);
      if (problem !== null) throw new VolumeViolation('content', volume, `in ${name} at ${node}, ${problem}`);
    },
  },
  backUp: {
    weight: 1,
    async run(operator, volume) {
      const { site, prng } = operator;
      const target = join(site.cluster.directory, '..', `backups-${operator.name}`);
      await operator.awaitFault();
      const backup = { volume: volume.name, target, ...site.cluster.plainTarget };
      const { id } = await command(operator, volume, 'createBackup', { body: backup });
      const subject = { name: operator.newName('v'), history: volume.history };
      const body = { target, id, name: subject.name };
      const view = await sendOnce(operator, subject, 'restoreBackup', { body }, operator.anyNode(), voided(operator));
      if (view instanceof ArchipelagoError) operator.doubtful.set(subject, volume.content.copy());
      else operator.add(subject, view, volume.content.copy(), null);
      // A backup that stays is the base of an incremental one.
      if (prng.chance(0.7)) return;
      const { ok } = await command(operator, volume, 'verifyBackups', { body: { target, ids: [id] } });
      expectEqual(volume, `the verification of backup ${id}`, ok, true);
      if (!(view instanceof ArchipelagoError))
        await send(operator, volume, 'removeBackups', { body: { target, ids: [id] } }, { ifRepeated: 'not-found' });
    },
  },
};

/** A restart of the node removes the volume or snapshot of a transfer. */
function voided({ site }: Operator) {
  return site.isCalm ? [] : (['not-found'] as const);
}

function transfer<Result>(
  operator: Operator,
  subject: Subject,
  node: string,
  copy: (client: NbdClient) => Promise<Result>,
) {
  return attempt(operator, subject, `transfer ${subject.name} at ${node}`, voided(operator), async () => {
    const client = await NbdClient.connect(operator.site.cluster.uri(subject.name, node));
    return copy(client).finally(() => client.close());
  });
}
