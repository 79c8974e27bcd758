package sqlparse

// orderedSet is a list without duplicates that is built in linear time.
type orderedSet[T comparable] struct {
	list []T
	seen map[T]struct{} // seen is used only for long lists.
}

// maxLinearSearch is the largest list for which a linear search is faster than a map.
const maxLinearSearch = 16

func (s *orderedSet[T]) add(more []T) {
	if len(s.list)+len(more) <= maxLinearSearch {
		s.list = appendNew(s.list, more)
		return
	}
	if s.seen == nil {
		s.seen = map[T]struct{}{}
		for _, one := range s.list {
			s.seen[one] = struct{}{}
		}
	}
	for _, one := range more {
		if _, known := s.seen[one]; !known {
			s.seen[one] = struct{}{}
			s.list = append(s.list, one)
		}
	}
}
