/** Hands text to the user: through the clipboard, or as a file. */
import { useSignal } from '@preact/signals';
import { setTimer } from '../clock.ts';
import { plainText } from '../format.ts';
import { Icon } from './icon.tsx';
import { toast } from './toast.tsx';

const COPIED_MS = 2000;

/** `label` names what is copied, as in "QEMU command". */
export function CopyButton({ text, label }: { text: string; label: string }) {
  const isCopied = useSignal(false);
  const click = async ({ currentTarget }: Event) => {
    isCopied.value = await copy(text, currentTarget as HTMLElement);
    if (!isCopied.value)
      toast('The browser has denied access to the clipboard. Select the text and copy it.', 'warning');
    setTimer(COPIED_MS, () => {
      isCopied.value = false;
    });
  };
  return (
    <button type="button" class="button quiet small" onClick={click}>
      <Icon name={isCopied.value ? 'check' : 'copy'} />
      <span aria-live="polite">{isCopied.value ? 'Copied' : 'Copy'}</span>
      <span class="visually-hidden"> {plainText(label)}</span>
    </button>
  );
}

async function copy(text: string, button: HTMLElement): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // The Clipboard API needs HTTPS or loopback. The field must be beside the button, because a dialog is modal.
    const field = Object.assign(document.createElement('textarea'), { value: text, className: 'visually-hidden' });
    button.after(field);
    field.select();
    const isCopied = document.execCommand('copy');
    field.remove();
    button.focus();
    return isCopied;
  }
}

/** A command, a configuration or a secret, with a button that copies it. `caption` shows the label above it. */
export function Snippet({ text, label, caption }: { text: string; label: string; caption?: boolean }) {
  return (
    <div>
      {caption && <p class="snippet-caption">{plainText(label)}</p>}
      <div class="snippet">
        <pre>
          <code>{plainText(text)}</code>
        </pre>
        <CopyButton text={text} label={label} />
      </div>
    </div>
  );
}

export function download(fileName: string, text: string, type = 'application/json'): void {
  const href = URL.createObjectURL(new Blob([text], { type }));
  Object.assign(document.createElement('a'), { href, download: fileName }).click();
  setTimer(60_000, () => URL.revokeObjectURL(href));
}
