/** The dialogs that create buckets and folders, and remove buckets. */
import { useRef } from 'preact/hooks';
import { expectStatus, headerOf } from '../../../../object-client/responses.ts';
import { navigate } from '../../../web/router.ts';
import { confirmAction, Field, FormDialog, type FormValues, toast } from '../../../web/ui.ts';
import { caller, client, isRestrictedKey } from '../api.ts';
import { createBucket, TRASH_DAYS } from '../buckets.ts';
import { createFolder } from '../changes.ts';
import { checkName, refuseTaken } from '../names.ts';
import { hrefOf, type Place } from '../places.ts';
import { notifyChange } from '../resource.ts';
import { withConsent } from '../sharing/readers.tsx';
import { describeItems } from '../tasks.tsx';

export function NewBucketDialog({ account }: { account: string }) {
  // After a failure, the same name continues instead of being refused as taken.
  const attempted = useRef('');
  const create = async ({ name }: FormValues) => {
    const place = { account, bucket: checkName({ account, bucket: '', name: '' }, name), name: '' };
    if (attempted.current !== place.bucket) {
      const response = await client().send({ method: 'HEAD', resource: [account, place.bucket] });
      if (response.status < 300) throw new Error(`“${place.bucket}” already exists. Choose another name`);
      expectStatus(describeItems([place]), response, 404, 400);
    }
    attempted.current = place.bucket;
    await createBucket(account, place.bucket);
    navigate(hrefOf(place));
  };
  return (
    <FormDialog title="New bucket" action="Create" onSubmit={create}>
      <Field
        label="Name"
        name="name"
        required
        maxlength={255}
        initial={caller.value?.key.bucket ?? ''}
        hint="The name cannot change later. Lower-case letters, digits and hyphens work in every program."
      />
      <p>
        {isRestrictedKey()
          ? 'Your key cannot turn the trash on, so deleting a file will be permanent.'
          : `Deleted and replaced files stay in its trash for ${TRASH_DAYS} days.`}
      </p>
    </FormDialog>
  );
}

export function NewFolderDialog({ folder }: { folder: Place }) {
  const create = async (values: FormValues) => {
    const name = checkName(folder, values['name']);
    await refuseTaken(client(), folder, name);
    await withConsent({ folder, action: 'Create' }, (accepts) =>
      createFolder(client(), folder, name, accepts).then(notifyChange),
    );
  };
  return (
    <FormDialog title="New folder" action="Create" onSubmit={create}>
      <Field label="Name" name="name" required />
    </FormDialog>
  );
}

export function confirmBucketRemoval(place: Place): void {
  const name = describeItems([place]);
  confirmAction({
    title: `Delete the bucket ${name}?`,
    body: <p>The bucket and its trash must be empty. Its settings, shares and links are deleted with it.</p>,
    action: 'Delete bucket',
    danger: true,
    async run() {
      const response = await client().send({ method: 'DELETE', resource: [place.account, place.bucket] });
      if (headerOf(response, 'x-error-code') === 'not-empty')
        throw new Error('the bucket is not empty. Delete its files, then empty its trash with all old versions');
      expectStatus(name, response, 204, 404);
      toast(`Deleted the bucket ${name}.`);
      notifyChange();
    },
  });
}
