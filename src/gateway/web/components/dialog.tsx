/** Modal dialogs, one at a time. When the last one closes, the focus returns to the control that opened the first. */
import { signal, useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { Fragment } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { plainText } from '../format.ts';
import { Field } from './form.tsx';
import { Icon } from './icon.tsx';
import { ErrorNotice } from './states.tsx';
import { toastError } from './toast.tsx';

const current = signal<{ key: number; view: ComponentChildren } | null>(null);
let lastKey = 0;
let opener: Element | null = null;

/** Shows a view whose root is a `Dialog` or a `FormDialog`. It replaces the open dialog. */
export function showDialog(view: ComponentChildren): void {
  if (current.peek() === null) opener = document.activeElement;
  current.value = { key: ++lastKey, view };
}

export function closeDialog(): void {
  current.value = null;
}

export function DialogHost() {
  const shown = current.value;
  useLayoutEffect(() => {
    if (shown !== null || opener === null) return;
    const target = opener.isConnected && opener !== document.body ? opener : document.querySelector('main');
    (target as HTMLElement | null)?.focus({ preventScroll: true });
    opener = null;
  }, [shown]);
  return shown && <Fragment key={shown.key}>{shown.view}</Fragment>;
}

function Modal({ title, wide, children }: { title: string; wide?: boolean | undefined; children: ComponentChildren }) {
  const id = useId();
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    dialog.current!.showModal();
    dialog.current!.querySelector('input')?.select();
  }, []);
  // The close button comes last, so that the first control of the content gets the focus.
  return (
    <dialog ref={dialog} class={wide ? 'wide' : undefined} aria-labelledby={id} onClose={closeDialog}>
      <h2 id={id}>{plainText(title)}</h2>
      {children}
      <button
        type="button"
        class="button quiet small square dialog-close"
        aria-label="Close dialog"
        onClick={closeDialog}
      >
        <Icon name="close" />
      </button>
    </dialog>
  );
}

/** A dialog that shows something. `actions` replace its "Done" button. */
export function Dialog(props: {
  title: string;
  wide?: boolean;
  actions?: ComponentChildren;
  children: ComponentChildren;
}) {
  const done = (
    <button type="button" class="button primary" onClick={closeDialog}>
      Done
    </button>
  );
  return (
    <Modal title={props.title} wide={props.wide}>
      <div class="stack">{props.children}</div>
      <div class="dialog-actions">{props.actions ?? done}</div>
    </Modal>
  );
}

/** The values of a form by the names of its controls. */
export type FormValues = Record<string, string>;

interface FormDialogProps {
  title: string;
  /** The text of the submit button: a verb. */
  action: string;
  danger?: boolean | undefined;
  wide?: boolean;
  /** The dialog closes when this resolves, unless it has shown another dialog. An error appears in the dialog. */
  onSubmit(values: FormValues): unknown;
  children: ComponentChildren;
}

export function FormDialog({ title, action, danger, wide, onSubmit, children }: FormDialogProps) {
  const isBusy = useSignal(false);
  const failure = useSignal<unknown>(null);
  const actions = useRef<HTMLDivElement>(null);
  // In a long form, the error would appear out of sight.
  useLayoutEffect(() => {
    if (failure.value !== null) actions.current!.scrollIntoView({ block: 'nearest' });
  }, [failure.value]);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy.value) return;
    const own = current.value;
    isBusy.value = true;
    failure.value = null;
    try {
      await onSubmit(Object.fromEntries(new FormData(event.target as HTMLFormElement)) as FormValues);
      if (current.value === own) closeDialog();
    } catch (error) {
      // The user may have closed the dialog while the request was in flight.
      if (current.value === own) failure.value = error;
      else toastError(error);
    }
    isBusy.value = false;
  };
  return (
    <Modal title={title} wide={wide}>
      <form onSubmit={submit}>
        <div class="stack">
          {children}
          {failure.value !== null && <ErrorNotice error={failure.value} />}
        </div>
        <div class="dialog-actions" ref={actions}>
          <button type="button" class="button" onClick={closeDialog}>
            {isBusy.value ? 'Close' : 'Cancel'}
          </button>
          <button
            type="submit"
            class={`button primary ${danger ? 'danger' : ''}`}
            aria-disabled={isBusy.value || undefined}
          >
            {action}
            {isBusy.value && '…'}
          </button>
        </div>
      </form>
    </Modal>
  );
}

interface Confirmation {
  title: string;
  /** The consequences. */
  body: ComponentChildren;
  action: string;
  danger?: boolean;
  /** A text that the user must type first. */
  typed?: string | undefined;
  run(): unknown;
}

/** Asks before an action. The focus starts on "Cancel", or in the field. */
export function confirmAction({ title, body, action, danger, typed, run }: Confirmation): void {
  const onSubmit = ({ confirmation }: FormValues) => {
    if (typed !== undefined && ![typed.trim(), plainText(typed).trim()].includes(confirmation!.trim()))
      throw new Error(`the text does not match: type ${typed} to confirm`);
    return run();
  };
  showDialog(
    <FormDialog title={title} action={action} danger={danger} onSubmit={onSubmit}>
      <div class="stack">{body}</div>
      {typed !== undefined && <Field name="confirmation" label={`Type ${typed} to confirm`} required />}
    </FormDialog>,
  );
}
