package main

import (
	"errors"

	"github.com/hashicorp/go-memdb"
)

const table = "devices"

type memDBStore struct{ db *memdb.MemDB }

func openMemDB() (store, error) {
	db, err := memdb.NewMemDB(&memdb.DBSchema{Tables: map[string]*memdb.TableSchema{table: {
		Name: table,
		Indexes: map[string]*memdb.IndexSchema{
			"id":     {Name: "id", Unique: true, Indexer: &memdb.UintFieldIndex{Field: "ID"}},
			"serial": {Name: "serial", Unique: true, Indexer: &memdb.StringFieldIndex{Field: "Serial"}},
			"owner":  {Name: "owner", Indexer: &memdb.StringFieldIndex{Field: "Owner"}},
			"tag":    {Name: "tag", Indexer: &memdb.StringSliceFieldIndex{Field: "Tags"}},
		},
	}}})
	return memDBStore{db}, err
}

func (s memDBStore) put(all ...Device) error {
	txn := s.db.Txn(true)
	defer txn.Abort()
	for _, d := range all {
		// go-memdb does not enforce a unique index, so its users must look.
		other, err := txn.First(table, "serial", d.Serial)
		if err != nil {
			return err
		}
		if other != nil && other.(*Device).ID != d.ID {
			return errors.New("the serial number is taken")
		}
		if err := txn.Insert(table, &d); err != nil {
			return err
		}
	}
	txn.Commit()
	return nil
}

func (s memDBStore) bySerial(serial string) (uint64, error) {
	found, err := s.db.Txn(false).First(table, "serial", serial)
	if found == nil {
		return 0, err
	}
	return found.(*Device).ID, nil
}

func (s memDBStore) page(owner string) (int, error) {
	all, err := s.db.Txn(false).Get(table, "owner", owner)
	if err != nil {
		return 0, err
	}
	page := make([]Device, 0, pageSize)
	for found := all.Next(); found != nil && len(page) < pageSize; found = all.Next() {
		page = append(page, *found.(*Device))
	}
	return len(page), nil
}
