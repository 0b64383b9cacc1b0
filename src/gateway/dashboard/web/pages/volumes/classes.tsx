/** The storage class of a volume, and the progress of its move. */
import { computed } from '@preact/signals';
import type { VolumeView } from '../../../../../api/admin.ts';
import { DEFAULT_CLASS } from '../../../../../base/classes.ts';
import { formatBytes, formatCount, plainText } from '../../../../web/format.ts';
import { cluster } from '../../stream.ts';
import { Field, Meter, Notice } from '../../ui.ts';

/** A page that reads it renders again when the first class appears, and not for each status. */
const isInUse = computed(() => cluster.value?.store.classes !== undefined);

export const hasClasses = () => isInUse.value;

export function describeClass({ class: name = DEFAULT_CLASS, move }: Pick<VolumeView, 'class' | 'move'>): string {
  return move?.state === 'running' ? `${name} (moving)` : name;
}

/** `inherited` names the first option, whose value is empty. Without it, the default class is proposed. */
export function ClassField({ inherited }: { inherited?: string }) {
  const names = cluster.value?.store.classes?.flatMap(({ name, lost }) => (lost ? [] : name));
  if (names === undefined) return null;
  const options = [...(inherited ? [['', inherited] as const] : []), ...names.map((name) => [name, name] as const)];
  const hint = 'Selects the Ceph pool for new data.';
  return <Field name="class" label="Storage class" options={options} initial={options[0]?.[0]} hint={hint} />;
}

export function MoveNotice({ volume: { class: name = DEFAULT_CLASS, move } }: { volume: VolumeView }) {
  if (move === undefined) return null;
  if (move.state !== 'running')
    return (
      <Notice>
        The move to class {name} was cancelled, so some data is in other classes. To complete it, repeat{' '}
        <code>archipelago volume move</code>.
      </Notice>
    );
  const { doneBlocks = 0, totalBlocks = 0, movedBytes = 0, waiting = null } = move.progress ?? {};
  const done = `${formatCount(doneBlocks)} of ${formatCount(totalBlocks)}`;
  return (
    <Notice tone={waiting === null ? 'info' : 'warning'}>
      <p>
        <strong>Moving to class {name}.</strong>{' '}
        {totalBlocks > 0 && `${done} blocks are done, ${formatBytes(movedBytes)} moved. `}
        {waiting === null ? 'I/O continues.' : `The move is waiting: ${plainText(waiting)}.`}
      </p>
      <Meter progress label="Progress of the move" value={doneBlocks} max={totalBlocks || null} />
    </Notice>
  );
}
