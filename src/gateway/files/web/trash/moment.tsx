/** Returns a folder to a point in time. */
import { nowMs } from '../../../web/clock.ts';
import { Field, FormDialog, type FormValues, Loaded, showDialog } from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { displayName, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';
import { FolderReaders } from '../sharing/readers.tsx';
import { restoreMoment } from './actions.tsx';
import { trashOf } from './contents.ts';
import { describeRetention } from './retention.tsx';

export const canRestoreMoment = ({ account, bucket }: Place): boolean =>
  account === client().account && isAdmin() && !isReadOnly() && bucket !== '' && bucket !== SNAPSHOTS;

export const showMomentDialog = (folder: Place): void => showDialog(<MomentDialog folder={folder} />);

function MomentDialog({ folder }: { folder: Place }) {
  const status = useResource((signal) => trashOf(client(signal), folder.bucket).status(), []);
  const submit = async ({ time = '' }: FormValues) => {
    // A time without a zone is local.
    const at = new Date(time);
    if (!(at.getTime() < nowMs())) throw new Error('choose a time in the past');
    await restoreMoment(folder, at.toISOString());
  };
  return (
    <FormDialog title={`Return “${displayName(folder)}” to an earlier time`} action="Restore" onSubmit={submit}>
      <p>
        Files that were changed, deleted or moved away since then return as they were. Renamed folders keep their new
        names. Newer content stays as an earlier version, and newer files stay too. Everyone with access to a file then
        sees its earlier content.
      </p>
      <FolderReaders folder={folder} />
      <Field label="Date and time" name="time" type="datetime-local" step={1} required />
      <Loaded resource={status}>{(found) => <p class="hint">{describeRetention(found)}</p>}</Loaded>
    </FormDialog>
  );
}
