/** Short messages about the result of an action. */
import { signal } from '@preact/signals';
import { setTimer } from '../clock.ts';
import { plainText, sentence } from '../format.ts';
import { Icon } from './icon.tsx';
import { describeError } from './states.tsx';
import type { Tone } from './text.tsx';

/** The toasts that stay are counted separately, so that a success cannot displace an unread warning. */
const MAX_TOASTS = 3;
const TOAST_MS = 6000;
const ACTION_TOAST_MS = 60_000;

interface ToastAction {
  text: string;
  onClick(): unknown;
}

const toasts = signal<readonly { id: number; tone: Tone; text: string; action: ToastAction | undefined }[]>([]);
let lastId = 0;

/** A toast with the tone `danger` stays until it is dismissed. */
export function toast(text: string, tone: Tone = 'good', action?: ToastAction): void {
  const id = ++lastId;
  const stays = tone === 'danger';
  const alike = toasts.value.filter((each) => (each.tone === 'danger') === stays);
  if (alike.length === MAX_TOASTS) dismiss(alike[0]!.id);
  toasts.value = [...toasts.value, { id, tone, text: plainText(text), action }];
  if (!stays) setTimer(action ? ACTION_TOAST_MS : TOAST_MS, () => dismiss(id));
}

export function toastError(error: unknown): void {
  toast(describeError(error), 'danger');
}

/** Warnings stay until they are dismissed, together with `text`, which names their subject. */
export function toastResult(text: string, warnings: readonly string[] = []): void {
  toast([text, ...warnings.map(sentence)].join(' '), warnings.length > 0 ? 'danger' : 'good');
}

export function toastWarnings(warnings: readonly string[] | undefined): void {
  for (const warning of warnings ?? []) toast(sentence(warning), 'warning');
}

export function clearToasts(): void {
  toasts.value = [];
}

function dismiss(id: number): void {
  toasts.value = toasts.value.filter((each) => each.id !== id);
}

async function act(id: number, action: ToastAction): Promise<void> {
  dismiss(id);
  try {
    await action.onClick();
  } catch (error) {
    toastError(error);
  }
}

export function Toasts() {
  return (
    <div class="toasts" role="status" aria-atomic="false">
      {toasts.value.map(({ id, tone, text, action }) => (
        <div class={`toast ${tone}`} key={id}>
          <Icon name={tone} />
          <span class="grow">{text}</span>
          {action && (
            <button type="button" class="button small" onClick={() => act(id, action)}>
              {action.text}
            </button>
          )}
          <button type="button" class="button quiet small square" aria-label="Dismiss" onClick={() => dismiss(id)}>
            <Icon name="close" />
          </button>
        </div>
      ))}
    </div>
  );
}
