import { connection } from 'next/server'
import { Suspense } from 'react'
import { Price } from '../price.js'

async function LivePrice() {
  await connection()
  return <Price />
}

/** This page is rendered for each request. Only the price is cached. */
export default function Page() {
  return (
    <Suspense>
      <LivePrice />
    </Suspense>
  )
}
