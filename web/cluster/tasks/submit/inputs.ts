import type { VNode } from 'preact';
import { html } from '../../../ui/html.ts';
import { toSentence } from '../explanation.ts';
import type { Field, Texts } from './form.ts';

export interface InputsProps {
  readonly fields: readonly Field[];
  readonly texts: Texts;
  /** Messages by path; each replaces its field's hint. */
  readonly errors: Texts;
  readonly set: (path: string, text: string) => void;
}

export function Inputs({ fields, texts, errors, set }: InputsProps): VNode {
  const renderInput = ({ path, label, hint, kind }: Field) => {
    const id = `field-${path.replace('.', '-')}`;
    const [text = '', error] = [texts[path], errors[path]];
    const onInput = ({ currentTarget }: Event) => {
      const { value, checked } = currentTarget as HTMLInputElement;
      set(path, kind === 'checkbox' ? (checked ? 'yes' : '') : value);
    };
    const common = {
      id,
      onInput,
      'aria-invalid': error !== undefined,
      'aria-describedby': `${id}-note`,
    };
    const typed = {
      ...common,
      value: text,
      spellcheck: false,
      autocomplete: 'off',
      autocapitalize: 'off',
    };
    return html`<div key=${path} class=${`labelled ${kind ?? ''}`}>
      ${kind === 'checkbox' && html`<input type="checkbox" checked=${text !== ''} ...${common} />`}
      <label for=${id}>${label}</label>
      ${kind === 'lines' && html`<textarea class="field" rows="3" ...${typed}></textarea>`}
      ${kind === undefined && html`<input class="field" ...${typed} />`}
      <small id=${`${id}-note`} class=${error ? 'failed' : ''} aria-live="polite">${error ? toSentence(error) : hint}</small>
    </div>`;
  };
  return html`<div class="task-fields">${fields.map(renderInput)}</div>`;
}
