/** Form controls. In a `FormDialog` they need no state: the dialog reads them by their `name`. */
import { useId } from 'preact/hooks';
import { plainText } from '../format.ts';
import { html, type View } from '../html.ts';
import { Icon } from './icon.tsx';

interface FieldProps {
  label: string;
  hint?: View;
  /** Hides the label visually, in a toolbar. */
  bare?: boolean;
  /** Makes it a select. Each option is a value, or a value and its text. */
  options?: readonly (string | readonly [string, string])[];
  /** Makes it a text area. */
  rows?: number;
  /** The value at first. Pass `value` and `onInput` instead to control the field. */
  initial?: string;
  /** Everything else, such as `name`, `required` and `placeholder`, goes to the control. */
  [attribute: string]: unknown;
}

export function Field({ label, hint, bare, options, initial, ...attributes }: FieldProps) {
  const id = useId();
  const common = { id, 'aria-describedby': hint ? `${id}-hint` : undefined, ...attributes };
  const text = { autocomplete: 'off', autocapitalize: 'off', spellcheck: false, defaultValue: initial, ...common };
  const option = (entry: string | readonly [string, string]) => {
    const [value, shown] = typeof entry === 'string' ? [entry, entry] : entry;
    return html`<option key=${value} value=${value} defaultSelected=${value === initial}>${plainText(shown)}</option>`;
  };
  const input = attributes['rows'] ? html`<textarea ...${text} />` : html`<input ...${text} />`;
  return html`<div class="field">
    <label for=${id} class=${bare && 'visually-hidden'}>${plainText(label)}</label>
    ${options ? html`<select ...${common}>${options.map(option)}</select>` : input}
    ${hint && html`<p class="hint" id="${id}-hint">${hint}</p>`}
  </div>`;
}

/** A checked box has the value `on`; an unchecked one has none. */
export function Checkbox({ label, hint, ...attributes }: { label: View; hint?: View; [attribute: string]: unknown }) {
  return html`<label class="checkbox">
    <input type="checkbox" ...${attributes} /><span>${label}${hint && html`<span class="hint">${hint}</span>`}</span>
  </label>`;
}

/** The key `/` moves the focus to the first search field of the page. */
export function Search({ label, value, onChange }: { label: string; value: string; onChange(value: string): void }) {
  return html`<div class="search">
    <${Icon} name="search" />
    <input type="search" aria-label=${label} placeholder=${label} autocomplete="off" autocapitalize="off"
      spellcheck=${false} maxlength="255" value=${value}
      onInput=${(event: Event) => onChange((event.target as HTMLInputElement).value)} />
  </div>`;
}
