/** Writes, snapshots, groups, clones and diffs. */
import { expectEqual } from '../checks.ts';
import { command } from '../commands.ts';
import { VolumeViolation } from '../model.ts';
import { randomBytes } from '../random.ts';
import { anySnapshot, create, fill, IF_MISSING, MAX_GROWTH_BYTES, newSubject, snapshot, write } from '../steps.ts';
import type { Activities } from './activity.ts';
import { underIo } from './under-io.ts';

export const snapshotActivities: Activities = {
  create: {
    weight: 3,
    async run(operator) {
      await operator.awaitFault();
      await write(operator, await create(operator));
    },
  },
  write: {
    weight: 4,
    async run(operator, volume) {
      await operator.awaitFault();
      await write(operator, volume);
    },
  },
  snapshotUnderIo: {
    weight: 16,
    async run(operator, volume) {
      const node = operator.exposedNode();
      if (operator.prng.chance(0.7)) await fill(operator, volume, 0, node);
      await underIo(operator, volume, () => snapshot(operator, volume, node));
    },
  },
  snapshotGroup: {
    weight: 4,
    async run(operator, volume) {
      const members = operator.all('volume');
      const body = { suffix: operator.newName('g'), volumes: members.map(({ name }) => name) };
      await underIo(operator, volume, async () => {
        const [views, written] = await volume.content.during(() =>
          command(operator, volume, 'snapshotGroup', { query: IF_MISSING, body }),
        );
        for (const [place, member] of members.entries()) {
          const subject = { name: `${member.name}@${body.suffix}`, history: member.history };
          member.history.add(`the group has created ${subject.name}`);
          operator.add(subject, views[place]!, member === volume ? written : member.content.copy(), member);
        }
      });
    },
  },
  clone: {
    weight: 4,
    async run(operator, volume) {
      const { prng } = operator;
      const [origin, subject] = [await anySnapshot(operator, volume), newSubject(operator)];
      const content = origin.content.copy();
      if (prng.chance(0.5)) content.resize(content.sizeBytes + randomBytes(prng, MAX_GROWTH_BYTES));
      await operator.awaitFault();
      const body = { name: subject.name, size: content.sizeBytes };
      const view = await command(operator, subject, 'cloneSnapshot', { name: origin.name, query: IF_MISSING, body });
      await write(operator, operator.add(subject, view, content, origin));
      const { members } = await command(operator, subject, 'volumeFamily', { name: subject.name, query: {} });
      expectEqual(subject, 'the parent', members.find(({ id }) => id === view.id)?.parentId, origin.id);
    },
  },
  diff: {
    weight: 3,
    async run(operator, volume) {
      const older = await anySnapshot(operator, volume);
      await write(operator, volume);
      const newer = operator.prng.chance(0.5) ? volume : await anySnapshot(operator, volume);
      await operator.awaitFault();
      const diff = await command(operator, volume, 'diffVolume', { name: older.name, query: { to: newer.name } });
      expectEqual(volume, 'the next page of a small diff', diff.next, null);
      const problem = newer.content.checkDiff(older.content, diff.extents);
      if (problem !== null) throw new VolumeViolation('diff', volume, `${problem}: ${JSON.stringify(diff.extents)}`);
    },
  },
};
