import { updateTag } from 'next/cache'
import { writePrice } from './database.js'
import { Price } from './price.js'

async function changePrice(form) {
  'use server'
  await writePrice(form.get('price'))
  updateTag('prices')
}

/** The whole page is cached, with the tags of the functions that it calls. */
export default function Page() {
  return (
    <form action={changePrice}>
      <Price />
      <input name="price" type="number" aria-label="New price" required />
      <button type="submit">Change</button>
    </form>
  )
}
