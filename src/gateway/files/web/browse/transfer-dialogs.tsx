/** The dialogs that plan a move, a copy or a rename. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { forEachBounded } from '../../../../base/portable.ts';
import { Container } from '../../../../object-client/container.ts';
import type { Revisions } from '../../../../object-client/objects/change.ts';
import { formatList, plainText } from '../../../web/format.ts';
import { confirmAction, Field, FormDialog, type FormValues, Notice, showDialog } from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import type { Step } from '../changes.ts';
import { FolderPicker } from '../folder-picker.tsx';
import { checkName, findFreeName, isTaken, refuseTaken, resolvePath, type Spellings, stemOf } from '../names.ts';
import { baseName, type Entry, keyOf, type Place, parentOf } from '../places.ts';
import { managesAccount } from '../rights.ts';
import { labelText } from '../sharing/labels.ts';
import { useAccess } from '../sharing/place-access.ts';
import { describeItems } from '../tasks.tsx';
import { listReplaceable, runTransfer, type Transfer } from './transfer.tsx';

const PARALLEL_CHECKS = 4;

export function RenameDialog({ entry }: { entry: Entry }) {
  const folder = parentOf(entry);
  useLayoutEffect(
    () => document.querySelector<HTMLInputElement>('dialog input')!.setSelectionRange(0, stemOf(entry).length),
    [],
  );
  const rename = async (values: FormValues) => {
    const name = await resolvePath(client(), folder, checkName(folder, values['name']));
    if (name === baseName(entry)) return;
    const run = () => void runTransfer({ verb: 'Rename', folder, steps: [{ entry, name }] });
    const container = new Container(client(), folder.account, folder.bucket);
    if (!entry.isFolder || !(await container.hasObjects(`${folder.name}${name}/`)))
      return refuseTaken(client(), folder, name).then(run);
    // This also finishes a rename whose tab was closed.
    const body = <p>A folder of that name exists. The content of both would be in one folder.</p>;
    confirmAction({ title: `Merge ${describeItems([entry])} into “${name}”?`, body, action: 'Merge', run });
  };
  return (
    <FormDialog title={`Rename ${entry.isFolder ? 'folder' : 'file'}`} action="Rename" onSubmit={rename}>
      <Field label="Name" name="name" required initial={baseName(entry)} />
      <AccessNotice entries={[entry]} />
    </FormDialog>
  );
}

/** Only an account admin's move carries shares and links. Other users cannot see whether an item has any. */
function AccessNotice({ entries }: { entries: readonly Entry[] }) {
  if (isAdmin(entries[0]!.account) && managesAccount()) return null;
  return (
    <Notice>
      If the owner has given {entries.length === 1 ? 'this item' : 'an item'} its own link or people, they lose access.
      {entries.some(({ isFolder }) => isFolder) && ' Items that are hidden from you stay in the old folder.'}
    </Notice>
  );
}

export function TransferDialog({
  verb,
  entries,
  start,
}: {
  verb: 'Move' | 'Copy';
  entries: readonly Entry[];
  start: Place;
}) {
  const folder = useSignal(start);
  const steps = entries.map((entry) => ({ entry, name: baseName(entry) }));
  return (
    <FormDialog
      title={`${verb} ${describeItems(entries)}`}
      action={`${verb} here`}
      onSubmit={() => planTransfer({ verb, folder: folder.value, steps })}
    >
      <FolderPicker folder={folder} />
      {verb === 'Move' && <AccessNotice entries={entries} />}
      {verb === 'Move' &&
        folder.value.bucket !== '' &&
        entries.some(({ bucket }) => bucket !== folder.value.bucket) && (
          <Notice>
            Earlier versions do not move to another bucket. If the old one keeps them, they use its quota until they
            expire.
          </Notice>
        )}
      {folder.value.account !== entries[0]!.account && (
        <Notice>
          The files will belong to the account {plainText(labelText(folder.value.account))}, without their shares and
          links.
        </Notice>
      )}
    </FormDialog>
  );
}

export async function planTransfer(transfer: Transfer): Promise<void> {
  const { verb, folder, steps: all } = transfer;
  const isInPlace = ({ entry }: Step) => keyOf(parentOf(entry)) === keyOf(folder);
  if (folder.bucket === '') throw new Error('open a bucket first');
  const [steps, spellings]: [Step[], Spellings] = [[], new Map()];
  for (const step of all.filter((each) => verb === 'Copy' || !isInPlace(each)))
    steps.push({ ...step, name: await resolvePath(client(), folder, step.name, spellings) });
  if (steps.length === 0) throw new Error('this is the current folder. Choose another one');
  if (steps.some(({ name }) => name === '')) throw new Error('an item has no name. Rename it first');
  if (steps.some(({ entry }) => entry.isFolder && keyOf(folder).startsWith(keyOf(entry))))
    throw new Error('a folder cannot go into itself. Choose another one');
  const taken = new Set<Step>();
  await forEachBounded(steps, PARALLEL_CHECKS, async (step) => {
    if (await isTaken(client(), folder, step.name)) taken.add(step);
  });
  // Search results can have the same name, and must not replace each other.
  const namesakes = [...Map.groupBy(steps, ({ name }) => name).values()].flatMap((group) => group.slice(1));
  const numbered = new Set([...namesakes, ...steps.filter(isInPlace)]);
  const conflicts = steps.filter((step) => taken.has(step) && !numbered.has(step));
  const replaceable = new Map<Step, Revisions>();
  await forEachBounded(conflicts, PARALLEL_CHECKS, async (step) => {
    if (!step.entry.isFolder) replaceable.set(step, await listReplaceable(folder, step));
  });
  const start = async ({ choice }: FormValues) => {
    const names = new Set(steps.map(({ name }) => name));
    const resolved: Step[] = [];
    for (const step of steps) {
      if (taken.has(step) && choice === 'skip') continue;
      if (numbered.has(step) || (taken.has(step) && choice === 'both')) {
        const name = await findFreeName(client(), folder, step.entry, names);
        names.add(name);
        resolved.push({ ...step, name });
      } else resolved.push({ ...step, replaces: replaceable.get(step) });
    }
    if (resolved.length > 0) void runTransfer({ ...transfer, steps: resolved });
  };
  if (conflicts.length === 0) return start({});
  const effects = new Set(conflicts.map(({ entry }) => (entry.isFolder ? 'Merge folders' : 'Replace files')));
  showDialog(
    <FormDialog
      title={conflicts.length === 1 ? 'This name is taken' : 'These names are taken'}
      action={verb}
      onSubmit={start}
    >
      <p>
        {plainText(
          `${describeItems([folder])} already has ${formatList(conflicts.map(({ entry }) => describeItems([entry])))}.`,
        )}
      </p>
      <ConflictChoice
        folder={folder}
        replace={effects.size > 1 ? 'Replace files and merge folders' : [...effects][0]!}
      />
    </FormDialog>,
  );
}

/** The editor of one file cannot create another name beside it. */
function ConflictChoice({ folder, replace }: { folder: Place; replace: string }) {
  const access = useAccess(folder);
  const both = !access.isKnown || access.canWrite(folder) ? [['both', 'Keep both'] as const] : [];
  return (
    <Field label="What should happen?" name="choice" options={[...both, ['skip', 'Skip'], ['replace', replace]]} />
  );
}
