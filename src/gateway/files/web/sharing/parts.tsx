/** What the share dialog and the group dialog have in common. */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { formatList, plainText } from '../../../web/format.ts';
import { ErrorNotice, Field, Icon, type IconName, Name, toastError } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { notifyChange } from '../resource.ts';
import { labelOf } from './labels.ts';
import { type Directory, describeRecipient, identifyRecipient, sharesByAddress } from './recipients.ts';

export const RIGHTS = { read: 'Can view', write: 'Can edit' } as const;

/** Resolves to whether the change has succeeded. Screen readers announce `result`. */
export type Apply = (result: string, change: () => Promise<unknown>) => Promise<boolean>;

/** Applies the changes of a dialog that stays open, in order. A toast would be behind the dialog. */
export function Changes({ reload, children }: { reload(): Promise<void>; children(apply: Apply): ComponentChildren }) {
  const outcome = useSignal<{ status: string; error?: unknown }>({ status: '' });
  const box = useRef<HTMLDivElement>(null);
  const last = useRef(Promise.resolve(true));
  const pending = useRef(0);
  // The change may have removed the control that had the focus.
  useLayoutEffect(() => {
    if (document.activeElement === document.body) box.current!.focus({ preventScroll: true });
    box.current!.querySelector('[role=alert]')?.scrollIntoView({ block: 'nearest' });
  }, [outcome.value]);
  const apply: Apply = (result, change) => {
    if (pending.current++ === 0) outcome.value = { status: 'Saving…' };
    last.current = last.current
      .then(change)
      .then(
        () => null,
        (error: unknown) => ({ error }),
      )
      .then(async (failure) => {
        notifyChange();
        if (box.current !== null) await reload();
        if (failure && box.current === null) toastError(failure.error);
        // A success must not replace the error of a change that was queued before it.
        outcome.value = { ...outcome.value, status: failure ? '' : result, ...failure };
        pending.current--;
        return failure === null;
      });
    return last.current;
  };
  return (
    <div class="stack changes" ref={box} tabindex={-1}>
      {children(apply)}
      {outcome.value.error !== undefined && <ErrorNotice error={outcome.value.error} />}
      <p class="hint" role="status">
        {outcome.value.status}
      </p>
    </div>
  );
}

export function AccessRow(props: {
  icon: IconName;
  title: string;
  note: ComponentChildren;
  warning?: string | null | undefined;
  children?: ComponentChildren;
}) {
  return (
    <li class="access-row">
      <Icon name={props.icon} />
      <div class="grow">
        <Name wrap text={props.title} />
        <span class="hint">{props.note}</span>
        {props.warning && <span class="hint wider-access">{plainText(props.warning)}</span>}
      </div>
      {props.children && <div class="row">{props.children}</div>}
    </li>
  );
}

interface PersonRowProps {
  directory: Directory;
  entry: string;
  warning?: string | null;
  children: ComponentChildren;
}

export function PersonRow({ directory, entry, warning, children }: PersonRowProps) {
  const { account, groups, hasAdminShares } = directory;
  const reach = hasAdminShares ? 'the admins' : 'all users';
  const { kind, name } = identifyRecipient(account, entry);
  const group = groups.find((each) => each.name === name);
  const hasNamesake = groups.some((each) => `${account}:${each.name}` === name);
  const notes = {
    all: 'All users of this service',
    account: `${hasAdminShares ? 'The admins' : 'All users'} of ${name}`,
    user: name.startsWith(`${account}:`)
      ? `${hasNamesake ? 'Group or user' : 'User'} of your account`
      : 'User of another account',
    group: `Group: ${formatList(group?.members.map((each) => describeRecipient('', each).name) ?? []) || 'no people'}`,
  };
  const label = kind === 'user' || kind === 'account' ? labelOf(name) : null;
  const title = label?.name ?? label?.address ?? name;
  // The person may have chosen the name, so the note has something that they cannot choose.
  const identity = title !== name && ((label!.name && label!.address) ?? name);
  const note = identity
    ? [identity, ...(kind === 'account' ? [`${reach} of that account`] : [])].join(', ')
    : notes[kind];
  return (
    <AccessRow icon={kind === 'user' ? 'account' : 'group'} title={title} note={note} warning={warning}>
      {children}
    </AccessRow>
  );
}

interface AddFormProps {
  label: string;
  suggestions: readonly string[];
  onAdd(text: string): Promise<boolean>;
  children?: ComponentChildren;
}

export function AddForm({ label, suggestions, onAdd, children }: AddFormProps) {
  const id = useId();
  const takesAddresses = sharesByAddress(client());
  const form = useRef<HTMLFormElement>(null);
  const input = () => form.current!.querySelector('input')!;
  // The form appears only when the dialog has loaded.
  useLayoutEffect(() => input().focus(), []);
  const submit = async (event: Event) => {
    event.preventDefault();
    const field = input();
    const text = field.value;
    if ((await onAdd(text)) && field.value === text) field.value = '';
  };
  return (
    <form class="add-form" ref={form} onSubmit={submit}>
      <Field
        label={label}
        list={id}
        placeholder={takesAddresses ? 'E-mail address or sharing name' : 'Sharing name'}
        maxlength={2000}
        required
      />
      <datalist id={id}>
        {suggestions.map((name) => (
          <option value={name} />
        ))}
      </datalist>
      {children}
      <button type="submit" class="button primary">
        Add
      </button>
      <p class="hint">
        {takesAddresses
          ? 'Enter the whole address of a person who has signed in here before.'
          : 'People find their sharing name under “Shared with me”.'}
      </p>
    </form>
  );
}
